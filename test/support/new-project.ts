/** The variables of a new project, from which the harnesses start. A test of an earlier format sets `RAFT_FORMAT` itself. */

import { presets, variablesFor } from "../../src/config/defaults.ts";

export const newProjectVariables = variablesFor({ layout: presets.europe });
