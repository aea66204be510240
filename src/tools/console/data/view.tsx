/** Loads the data view when it is opened, because it is a fifth of the console's script. */

import { onDemand } from "../on-demand.tsx";

export const DataView = onDemand(async () => (await import("./explorer.tsx")).Explorer);
