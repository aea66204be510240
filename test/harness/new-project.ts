/** The variables of a new project, from which the harnesses start. */

import { presets, variablesFor } from "../../src/tools/config/defaults.ts";

export const newProjectVariables = variablesFor({ layout: presets.europe });
