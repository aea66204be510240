/** Tests that pages without a bundler get the present browser side. */

import { expect, test } from "vitest";
import { buildLiveModule } from "../../../src/tools/bundles/live-module.ts";
import { liveModule } from "../../../src/classes/sockets/live-module.ts";

test("the module in the Worker is that of src/classes/live: otherwise run node scripts/build-live-module.ts", async () => {
  expect(liveModule).toBe(await buildLiveModule());
});
