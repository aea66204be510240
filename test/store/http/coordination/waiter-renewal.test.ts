/** The lease of a client that waits for a lock, in virtual time. */

import { expect, test, vi } from "vitest";
import { pause } from "../../../../src/support/time/time.ts";
import { elapse, useVirtualTime } from "../../../group/virtual-time.ts";
import { StoreApp } from "../store-client.ts";

useVirtualTime();

test("a waiting client keeps its place longer than its lease by renewing it", async () => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "setInterval", "clearInterval", "Date"] });
  const app = new StoreApp();
  const { value: first } = await elapse(app.call("POST", "locks/shared?ttl=600s"));
  const waiter = app.call("POST", "locks/shared?ttl=3s&wait=60s");
  for (let step = 0; step < 20; step += 1) {
    await elapse(pause(500));
    app.group.advance(500);
  }
  const token = Number(first.body["token"]);
  await elapse(app.call("DELETE", `locks/shared?token=${token}`));
  // A second place would have a later token.
  expect((await elapse(waiter)).value).toMatchObject({ status: 201, body: { token: token + 1 } });
});
