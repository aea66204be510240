/** The variables of a new project, from which the harnesses start. */

import { presets, variablesFor } from "../../src/config/defaults.ts";

/** A test of an earlier format sets `RAFT_FORMAT` itself. */
export const newProjectVariables = variablesFor({ layout: presets.europe });
