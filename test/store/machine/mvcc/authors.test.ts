/** Who wrote which rows of the history. */

import { describe, expect, test } from "vitest";
import { decodeCommand } from "../../../../src/store/model/command-codec.ts";
import type { CommandBody, CommandResult, Item } from "../../../../src/store/model/model.ts";
import { liveVersion } from "../../../../src/store/machine/schema.ts";
import { TestStore, tinyIndex } from "../harness.ts";
import { bytes, put, range, remove, text, txn } from "../requests.ts";

function write(store: TestStore, author: string | null, body: CommandBody): CommandResult {
  const origin = author === null ? {} : { origin: { author, quota: null } };
  return store.apply([{ command: { body, idempotency: null, ...origin }, timeMs: store.nowMs }])[0]!;
}

/** Runs timer commands until none is due. */
function settle(store: TestStore): void {
  for (let due = store.machine.nextTimerMs(); due !== null; due = store.machine.nextTimerMs()) {
    store.run(decodeCommand(store.machine.timerCommand())!.body, Math.max(0, due - store.nowMs));
  }
}

function compactAll(store: TestStore): void {
  store.run({ kind: "compact", revision: store.query({ kind: "status" }).revision });
  settle(store);
}

const runs = (store: TestStore): unknown[] =>
  store.sql
    .exec<{ position: number; author: string }>("SELECT * FROM kv_authors")
    .toArray()
    .map(({ position, author }) => `${author}@${position}`);
const version = (store: TestStore): unknown =>
  store.sql.exec(`SELECT schema_version - ${liveVersion} AS v FROM kv_meta`).toArray()[0];

/** The revisions of a key in lines, the newest first: `value@revision author`, or `-@revision author` for a delete. */
function history(store: TestStore, key: string): string[] {
  const query = { kind: "history", key: bytes(key), before: 0, limit: 100, withValues: true } as const;
  const answer = store.query(query);
  if (answer.status !== "history") throw new Error(answer.status);
  const valueOf = ({ version: count, value }: Item): string => (count === 0 ? "-" : text(value));
  return answer.items.map((item) => `${valueOf(item)}@${item.modRevision} ${item.update?.author}`);
}

describe("the store remembers authors", () => {
  test("in one row for each change of the author", () => {
    const store = new TestStore({ index: tinyIndex });
    for (const author of [null, null, "ann", "ann", "bob", null, "ann"]) write(store, author, txn([put("a", "1")]));
    expect(runs(store)).toEqual(["ann@3", "bob@5", "@6", "ann@7"]);
    store.restart();
    write(store, "ann", txn([put("a", "2")]));
    expect(runs(store)).toHaveLength(4);
    expect(history(store, "a").slice(0, 4)).toEqual(["2@9 ann", "1@8 ann", "1@7 ", "1@6 bob"]);
  });

  test("and needs no row without named authors", () => {
    const store = new TestStore({ index: tinyIndex });
    write(store, null, txn([put("a", "1")]));
    write(store, "ann", txn([remove("missing")]));
    expect([runs(store), version(store)]).toEqual([[], { v: 2 }]);
  });

  test("also of a large deletion, before and after its rows are written", () => {
    const store = new TestStore({ index: tinyIndex });
    for (const key of "abcdefgh") write(store, "ann", txn([put(key, key)]));
    write(store, "bob", txn([remove("a", "\0")]));
    write(store, "cid", txn([put("b", "again")]));
    const expected = [
      ["-@10 bob", "a@2 ann"],
      ["again@11 cid", "-@10 bob", "b@3 ann"],
    ];
    expect(["a", "b"].map((key) => history(store, key))).toEqual(expected);
    settle(store);
    expect(["a", "b"].map((key) => history(store, key))).toEqual(expected);
    expect(runs(store)).toEqual(["ann@1", "bob@9", "cid@17"]);
  });

  test("of keys that a lease deletes: nobody, unless somebody revokes it", () => {
    const store = new TestStore({ index: tinyIndex });
    write(store, "ann", { kind: "leaseGrant", id: "7", ttlMs: 1000 });
    write(store, "ann", txn([put("a", "1", { lease: "7" }), put("b", "1", { ttlMs: 1000 })]));
    write(store, "bob", { kind: "leaseRevoke", id: "7" });
    store.run({ kind: "timer" }, 2000);
    expect([history(store, "a")[0], history(store, "b")[0]]).toEqual(["-@3 bob", "-@4 "]);
  });
});

describe("compaction", () => {
  test("removes an author with the last row", () => {
    const store = new TestStore({ index: tinyIndex });
    write(store, "ann", txn([put("kept", "1")]));
    write(store, "bob", txn([put("a", "1")]));
    write(store, "ann", txn([put("other", "1")]));
    write(store, "cid", txn([put("a", "2")]));
    write(store, "cid", txn([put("a", "3")]));
    compactAll(store);
    // The rows of both runs of `ann` are in one now.
    expect(runs(store)).toEqual(["ann@1", "cid@4"]);
    expect(history(store, "other")).toEqual(["1@4 ann"]);
  });

  test("leaves no author behind when named authors stop writing", () => {
    const store = new TestStore({ index: tinyIndex });
    for (const author of ["ann", "bob", "ann"]) write(store, author, txn([put("a", "1")]));
    write(store, "bob", txn([remove("a")]));
    write(store, "bob", txn([put("b", "")]));
    compactAll(store);
    write(store, null, txn([put("b", "1")]));
    write(store, null, txn([put("b", "1")]));
    compactAll(store);
    expect([runs(store), version(store)]).toEqual([[], { v: 2 }]);
  });

  test("keeps the author of a deletion whose rows are not written", () => {
    const store = new TestStore({ index: tinyIndex });
    for (const key of "abcdefgh") write(store, "ann", txn([put(key, key)]));
    write(store, "bob", txn([remove("a", "\0")]));
    write(store, "cid", txn([put("z", "1")]));
    const { revision } = store.query({ kind: "status" });
    store.run({ kind: "compact", revision: revision - 1 });
    expect(history(store, "c")).toEqual(["-@10 bob"]);
    settle(store);
    expect(history(store, "c")).toEqual(["-@10 bob"]);
    expect(runs(store)).toContain("bob@9");
    store.run({ kind: "compact", revision });
    settle(store);
    expect(runs(store)).toEqual(["cid@17"]);
  });
});

test("a snapshot from a node that knows no authors leaves none", () => {
  const store = new TestStore({ index: tinyIndex });
  write(store, "ann", txn([put("a", "1")]));
  expect(version(store)).toEqual({ v: 4 });
  write(store, "ann", txn([put("b", "1"), put("c", "1"), put("d", "1")]));
  write(store, "ann", txn([remove("a", "\0")]));
  expect(version(store)).toEqual({ v: 5 });
  settle(store);
  expect(version(store)).toEqual({ v: 4 });
  // The snapshot replaces the counters, and leaves a table that its sender does not have.
  store.sql.exec("UPDATE kv_meta SET schema_version = 2");
  store.restart();
  expect(runs(store)).toEqual([]);
});

test("items have the time and the author of their last change if the query asks for it", () => {
  const store = new TestStore({ index: tinyIndex });
  write(store, "ann", txn([put("a", "1")]));
  const [plain, dated] = [{}, { withUpdates: true }].map((more) => store.query({ ...range("a"), ...more }));
  expect(dated).toMatchObject({ range: { items: [{ update: { author: "ann", timeMs: store.nowMs } }] } });
  expect(JSON.stringify(plain)).not.toContain("update");
});
