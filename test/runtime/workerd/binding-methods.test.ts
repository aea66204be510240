/** A bound Worker can call each method of a prototype, so each must be one that keeps to the props. */

import { expect, test } from "vitest";
import { Raft } from "../../../src/store/binding/entrypoint.ts";
import { KvNamespace } from "../../../src/store/binding/kv-namespace.ts";
import { RaftObserver } from "../../../src/store/binding/observer.ts";
import { RaftWatch } from "../../../src/store/binding/watch.ts";

const ofRaft = [
  "get getText getJson getMany list history put delete take deleteMany revert copy move increment txn watch",
  "grantLease keepAlive revokeLease lock renewLock unlock lockHolder",
  "campaign proclaim renewCandidacy resign leader observe fetch",
];

test.each([
  ["Raft", Raft, ofRaft.join(" ")],
  ["KvNamespace", KvNamespace, "get getWithMetadata put delete list"],
  ["RaftWatch", RaftWatch, "revision next close"],
  ["RaftObserver", RaftObserver, "next close"],
])("%s offers only its documented methods", (_, { prototype }, documented) => {
  const offered = Object.getOwnPropertyNames(prototype).filter((name) => name !== "constructor");
  expect(offered.toSorted()).toEqual(documented.split(" ").toSorted());
});
