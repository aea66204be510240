/** Tests the memory of events that concern many members of one feed. */

import { expect, onTestFinished, test } from "vitest";
import type { PatientWatch } from "../../../../src/store/service/watch/patient-watch.ts";
import { maxLagBytes, WatchFeed } from "../../../../src/store/service/watch/watch-feed.ts";
import { putEvent } from "../../etcd/fake-watches.ts";
import { useBudget } from "../../../harness/use-budget.ts";

test("members wait for turns while the copies of others fill the memory, and then get exactly their events", async () => {
  const budget = useBudget();
  const events = Array.from({ length: 2000 }, (_, at) => ({ ...putEvent("ab"[at % 2]!, at + 2), id: `${at + 2}` }));
  const messages = [{ type: "events", revision: 2001, events }];
  const next = async () => messages.shift() ?? (await Promise.withResolvers().promise);
  const feed = new WatchFeed({ revision: 1, next, close: () => {} } as unknown as PatientWatch, 5000);
  onTestFinished(() => feed.close());
  const turn = Promise.withResolvers<void>();
  const taken = Array.from({ length: 100 }, () => {
    const state = { from: 2, lastRevision: 0, isProgressDue: false, wake: () => {} };
    const member = { range: { from: "a", to: "b" }, noPut: false, noDelete: false, ...state };
    feed.join(member);
    return feed.next(member, () => turn.promise);
  });
  await new Promise(setImmediate);
  expect(budget.usedBytes("backlogs")).toBeGreaterThan(maxLagBytes);
  expect(budget.usedBytes("backlogs")).toBeLessThan(1.5 * maxLagBytes);
  turn.resolve();
  expect(await taken.at(-1)).toMatchObject({ events: events.filter((_, at) => at % 2 === 0) });
});

test("a thousand feeds keep few recent events beyond their part of the memory", async () => {
  const budget = useBudget(1_000_000);
  const events = Array.from({ length: 40 }, (_, at) => ({ ...putEvent("a", at + 2), id: `${at + 2}` }));
  for (let count = 0; count < 1000; count += 1) {
    const messages = [{ type: "events", revision: 41, events }];
    const next = async () => messages.shift() ?? (await Promise.withResolvers().promise);
    const feed = new WatchFeed({ revision: 1, next, close: () => {} } as unknown as PatientWatch, 5000);
    onTestFinished(() => feed.close());
    await new Promise(setImmediate);
  }
  expect(budget.usedBytes("backlogs")).toBeLessThan(1_000_000);
});
