/** Tests that the application can't tell an operated deployment from its twin, and that the story knows each feature and operation. */

import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { createProgram } from "../../../../src/tools/cli/program.ts";
import { RaftClient } from "../../../../src/client/client.ts";
import { privateKinds } from "../../../../src/store/model/private-keys.ts";
import { isLong } from "../../../harness/extent.ts";
import { tellStory } from "./operator.ts";
import { exceptions } from "./transcript.ts";

/** A new method belongs into `features.ts`, unless one of these reasons holds for it. */
const otherMethods = {
  "keeps no state": "constructor bookmark close allPartitions partitionAt sharing",
  "only reads": "getMany history getTtl timeToLive lockHolder leader observe",
  "writes plain keys, as put does": "take deleteMany increment setTtl revert txn batch",
  "is a part of move": "copy",
  "deletes the keys of limit": "resetLimit",
  "has state that ends with its holder, and which the manual says no restore keeps":
    "openSession grantLease keepAlive revokeLease withLease",
  "uses the keys of withLock": "lock renewLock unlock campaign proclaim renewCandidacy resign withLeadership",
};

/** A new command, or a new option of `backup` or `restore`, belongs into `operator.ts`, unless one of these reasons holds for it. */
const otherCommands = {
  "only reads": [
    "get",
    "list",
    "ttl",
    "log",
    "watch",
    "top",
    "cost",
    "endpoint",
    "report",
    "version",
    "backup --list",
    "restore --dry-run",
  ],
  "is a call of the client": ["incr", "take", "txn", "revert", "cp", "lease", "lock", "guard-work", "elect"],
  "brings keys from outside": [
    "sync-kv",
    "restore --format",
    "restore --lease-ttl",
    "restore --accept-loss",
    "restore --revive-tokens",
    "restore --skip-large",
  ],
  "changes nodes or history, but no key": [
    "accept-empty",
    "members",
    "transfer",
    "recover",
    "skip",
    "settle",
    "compaction",
    "restore --abandon",
  ],
  "calls an object or a state machine, which the store does not have": ["call"],
  "reads tables, which the store does not show": ["tables", "rows", "dump"],
  "is for objects that have pending effects (backups/restore-laws.test.ts)": ["restore --effects"],
  "steers the work of objects (work/steering.test.ts)": ["work"],
  "uses keys of its own": ["bench", "check"],
  "acts on this machine": ["init", "add", "dev", "grpc-proxy", "login", "logout", "completion", "complete"],
  "selects another source for the same path": [
    "backup --revision",
    "backup --former",
    "backup --partitions",
    "restore --revision",
    "restore --former",
    "restore --partitions",
  ],
  "renames as move does": ["restore --prefix", "restore --into-tenant"],
  "confirms or resumes the same path": [
    "backup --allow-empty",
    "backup --yes",
    "restore --allow-empty",
    "restore --continue",
  ],
};

const commands = createProgram().commands.flatMap((command) => {
  const name = command.name();
  return [name, ...(["backup", "restore"].includes(name) ? command.options.map(({ long }) => `${name} ${long}`) : [])];
});

test.each(isLong ? [1, 2, 3, 4, 5, 6, 7, 8] : [1])(
  "maintenance, restores, moves and an upgrade change no result and no outside effect, with seed %i",
  async (seed) => {
    const twin = await tellStory(seed, { isTwin: true });
    const { usage, transcript } = await tellStory(seed, { isTwin: false });
    expect(transcript.differencesFrom(twin.transcript)).toEqual([]);
    expect(usage.strayKeys).toEqual([]);
    expect([...usage.kinds].toSorted()).toEqual(Object.keys(privateKinds).toSorted());
    const methods = [...usage.methods, ...Object.values(otherMethods).flatMap((names) => names.split(" "))];
    expect(methods.toSorted()).toEqual(Object.getOwnPropertyNames(RaftClient.prototype).toSorted());
    const known = [...commands.filter((name) => usage.commands.has(name)), ...Object.values(otherCommands).flat()];
    expect(known.toSorted()).toEqual(commands.toSorted());
  },
);

test("the comparison with the twin has the exceptions that the manual lists", () => {
  const page = readFileSync(`${import.meta.dirname}/../../../../docs/reference/guarantees.md`, "utf8");
  const section = page.split("\n## ").find((text) => text.startsWith("Maintenance, restores and moves"));
  expect(section?.match(/(?<=^- \*\*)[^.*]+/gm)).toEqual(Object.keys(exceptions));
});
