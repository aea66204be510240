/** Faults in which one feature has undone another's promise, and which the story must find. */

import assert from "node:assert/strict";
import type { Guard } from "../guard-mutants.ts";
import { guards as maintenance } from "./maintenance.ts";
import { guards as moves } from "./moves.ts";

const [table, story, crowd] = ["private-keys", "story", "crowd"];

/** These have tests of their own. The twin must find them too, without an assertion that was written for them. */
const forTheTwin = [
  "alarms run",
  "node of a class stays open",
  "target in use is not raised",
  "watch misses deletions",
  "export drops private keys",
  "import misplaces private keys",
].map((name): [string, Guard] => {
  const [module, text, replacement] = maintenance[name] ?? moves[name] ?? assert.fail(name);
  return [name, [module, text, replacement, story, ""]];
});

export const guards: Readonly<Record<string, Guard>> = {
  ...Object.fromEntries(forTheTwin),
  "old claim is restored": [table, "claim: running,", "claim: usual,", story, ""],
  "old claim is imported": ["import/import", "!this.takes(dumped)", "false", story, ""],
  "move leaves objects": [
    "commands/backup",
    "inGroupsAndObjects(command, inGroups, savingObjects)",
    "inGroups()",
    story,
    "",
  ],
  "restore looks like a commit": [
    "access/receipts",
    "await this.isRewritten(item)",
    "false",
    "slow/repetitions",
    "after a restore by",
  ],
  "turn is listed": [table, '...running, shown: "below"', "...running", story, ""],
  "common prefix": ["receipt-keys", "access.prefixes.length < 2", "true", table, "prefixes"],
  "restore hides a neighbour's unfinished one": [
    "restore/progress",
    "(prefix === emptyDigest || prefix === other.prefix)",
    "true",
    crowd,
    "",
  ],
  "export has a receipt without its writes": [
    "raft-store",
    "Buffer.from(companions).toString(), revision)",
    "Buffer.from(companions).toString(), wanted)",
    crowd,
    "",
  ],
};
