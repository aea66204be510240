/** Tests which commands a leader with watches may apply later. */

import { expect, test } from "vitest";
import { encodeCommand } from "../../../../src/store/model/command-codec.ts";
import type { KeyValueMachine } from "../../../../src/store/machine/machine.ts";
import type { CommandBody } from "../../../../src/store/model/model.ts";
import { Random } from "../../../simulation/core/random.ts";
import { TestStore, tinyIndex } from "../harness.ts";
import { bytes, put, remove, txn, watchOf } from "../requests.ts";
import { Reader } from "./watching.ts";

function isUnwatched(machine: KeyValueMachine, body: CommandBody): boolean {
  return machine.isUnwatched(encodeCommand({ body, idempotency: null }));
}

function watchedKeys(machine: KeyValueMachine): string[] {
  return ["a", "b", "c", "d"].filter((key) => !isUnwatched(machine, txn([put(key, "v")])));
}

test.each([
  ["of the key", {}, ["b"]],
  ["of a range", { rangeEnd: bytes("d") }, ["b", "c"]],
  ["from a future revision", { startRevision: 100 }, ["b"]],
])("a put is watched while a watch %s is open", (_, more, keys) => {
  const { machine } = new TestStore();
  const reader = new Reader().begin(machine, watchOf("b", null, more));
  expect(watchedKeys(machine)).toEqual(keys);
  reader.close();
  expect(watchedKeys(machine)).toEqual([]);
});

test("a put is watched while its watch is behind", () => {
  const store = new TestStore({ watch: { maxPendingBytes: 1 } });
  new Reader(false).begin(store.machine, watchOf("b", null));
  store.run(txn([put("b", "v")]));
  store.machine.publish();
  expect([store.machine.hasPendingMessages(), watchedKeys(store.machine)]).toEqual([true, ["b"]]);
});

test("no put or other command that counts as unwatched gives a random watch an event", () => {
  const random = new Random(1, "unwatched");
  const store = new TestStore({ index: tinyIndex });
  const key = (): string => `k${random.below(10)}`;
  const readers: Reader[] = [];
  const events = (): number => readers.flatMap((reader) => reader.events).length;
  let unwatched = 0;
  for (let round = 0; round < 1000; round += 1) {
    const more = { rangeEnd: random.pick([null, bytes("l")]), noPut: random.chance(0.3), noDelete: random.chance(0.3) };
    readers.push(new Reader().begin(store.machine, watchOf(key(), null, more)));
    if (readers.length > 3) readers.shift()!.close();
    const one = put(key(), "v", { ttlMs: random.pick([0, 1000]) });
    const others: CommandBody[] = [txn([remove(key(), "l")]), txn([one, put(key(), "v")]), { kind: "timer" }];
    const body = random.chance(0.7) ? txn([one]) : random.pick(others);
    const [mayWait, before] = [isUnwatched(store.machine, body), events()];
    store.apply([{ command: { body, idempotency: null }, timeMs: store.nowMs + 100 }]);
    store.machine.publish();
    if (!mayWait) continue;
    expect(events()).toBe(before);
    unwatched += 1;
  }
  expect(unwatched).toBeGreaterThan(200);
});
