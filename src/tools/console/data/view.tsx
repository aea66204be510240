/** The data view. It is a fifth of the console's script, so the other views load without it. */

import { onDemand } from "../on-demand.tsx";

export const DataView = onDemand(async () => (await import("./explorer.tsx")).Explorer);
