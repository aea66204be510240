/** Ends the timers that a test file leaves behind. In a later file they would use its fake clock, and draw from its chance. */

import { afterAll } from "vitest";
import { endLeftTimers } from "./real-timers.ts";

afterAll(endLeftTimers);
