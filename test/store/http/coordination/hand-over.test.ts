/** The next waiter gets a lock from one message, and still has its whole TTL. */

import { afterEach, expect, test, vi } from "vitest";
import { internalPath } from "../../../../src/node/protocol/calls.ts";
import { faults, on } from "../../../group/faults.ts";
import { patience } from "../../../harness/patience.ts";
import { StoreApp } from "../store-client.ts";

afterEach(() => void vi.useRealTimers());

/** A holder with the token 2, and waiters with the next tokens and a TTL of a minute. */
async function queued(count: number, app = new StoreApp()) {
  await app.call("POST", "locks/l?ttl=1000s");
  const answers: Promise<Response>[] = [];
  while (answers.length < count) {
    answers.push(app.fetch("POST", "locks/l?ttl=60s&wait=60s"));
    await vi.waitFor(() => expect(app.group.streams).toBe(answers.length), patience);
  }
  const waiters = (await app.call("GET", "locks/l")).body["queue"] as { lease: string }[];
  const remainingS = async (at = 0) =>
    Math.round(Number((await app.call("GET", `leases/${waiters[at]!.lease}`)).body["remaining_ms"]) / 1000);
  const release = (token: number) => app.fetch("DELETE", `locks/l?token=${token}`);
  return { app, answers, remainingS, release };
}

function allowOneWrite(app: StoreApp): void {
  let writes = 0;
  app.group.fail(on(internalPath.propose, (call, proceed) => ((writes += 1) > 1 ? faults.hanging(call) : proceed())));
}

test("the next holder needs no write, and gets the index of the release", async () => {
  const { app, answers, remainingS, release } = await queued(1);
  app.group.advance(15_000);
  allowOneWrite(app);
  const [released, taken] = [await release(2), await answers[0]!];
  expect([taken.status, await remainingS()]).toEqual([201, 75]);
  expect(taken.headers.get("x-raft-index")).toBe(released.headers.get("x-raft-index"));
});

test("a waiter gets the margin near the front, keeps it through a renewal, and loses it as the holder", async () => {
  const { app, remainingS, release } = await queued(3);
  await app.call("POST", "locks/l/renew?token=3");
  expect([await remainingS(0), await remainingS(1), await remainingS(2)]).toEqual([90, 90, 60]);
  await release(2);
  await vi.waitFor(async () => expect(await remainingS(0)).toBe(60), patience);
  await release(3);
  await vi.waitFor(async () => expect(await remainingS(2)).toBe(90), patience);
});

test("a waiter that learns of its turn after the margin does not rely on its lease", async () => {
  const { app, answers, release } = await queued(1);
  vi.useFakeTimers({ toFake: ["Date"], now: Date.now() + 30_000 });
  let writes = 0;
  const expiring = on(internalPath.propose, (_, proceed) => {
    if ((writes += 1) === 2) app.group.advance(100_000);
    return proceed();
  });
  app.group.fail(expiring);
  await release(2);
  expect((await answers[0]!).status).toBe(404);
});

test("a waiter that was removed does not get the lock beside the one behind it", async () => {
  const { answers, release } = await queued(2);
  await release(3);
  await release(2);
  expect((await Promise.all(answers)).map(({ status }) => status)).toEqual([404, 201]);
});

test("a waiter that is deleted together with the holder does not get the lock", async () => {
  const { app, answers } = await queued(1);
  expect((await app.call("DELETE", "kv?prefix=locks/l/")).status).toBe(200);
  expect((await answers[0]!).status).toBe(404);
});
