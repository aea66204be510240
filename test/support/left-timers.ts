/** Ends the timers that a test file leaves behind, which would renew themselves on the fake clock of a later file. */

import { afterAll } from "vitest";
import { startedTimers } from "./real-timers.ts";

afterAll(() => {
  // Those without a reference belong to libraries, such as the one behind `fetch`.
  for (const timer of startedTimers.splice(0)) if (timer.hasRef()) timer.close();
});
