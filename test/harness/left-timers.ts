/** Ends the timers that a test file leaves behind, which would use the fake clock and the chance of a later file. */

import { afterAll } from "vitest";
import { endLeftTimers } from "./real-timers.ts";

afterAll(endLeftTimers);
