/** The rules that keep the calls, exports and restores of a user's state machine right. */

import type { Guard } from "../guard-mutants.ts";

const [group, calls, given] = ["machine-calls", "export-calls", "given-bytes"];
const unlisted = "unlisted";
const [restores, numbers] = ["restores", "numbers"];
const [brake, timers] = ["timer-brake", "machines/timers"];
const oracle = ["oracle", "seed"] as const;

export const guards: Readonly<Record<string, Guard>> = {
  "command shares the caller's buffer": [given, "return new Uint8Array(given);", "return given;", ...oracle],
  "result ends with its call": [
    group,
    "target.timeoutMs + keptLongerMs",
    "target.timeoutMs",
    "shared-results",
    "arrives minutes",
  ],
  "export lacks acknowledged writes": [calls, " && log.appliedIndex >= minIndex", "", ...oracle],
  "late restore among other members": [calls, " || !isAlone", "", ...oracle],
  "restore forgets the rules": [calls, "keepRules(described.rules)", "keepRules(0)", ...oracle],
  "restore promotes learners": [calls, 'promoting ? "voter" : member.role', '"voter"', ...oracle],
  "repeated restore loses writes": [calls, "restored.awaitsMembers === true", "false", restores, "its repetition"],
  "finished restore is never repeated": [
    "node-lifecycle",
    "noteReturnedMembers(memberships, configuration, () => snapshots.staging()?.complete === true);",
    "",
    restores,
    "restores anew",
  ],
  "returned members end the next restore's list": ["membership/recovery", "!isStaged()", "true", restores, "whenever"],
  "second restore drops learners": [calls, "isJoint(raft.configuration)", "false", restores, "at once"],
  "restore erases what came after its backup": [
    "caller/recreation",
    "requireErasable(target, await suspend(), covered);",
    "before;",
    "machine-backups",
    "cures a group",
  ],
  "dump rounds long reals": ["literals", "digits < 1e14", "digits < 1e17", "literals", "same bits"],
  "timer without writes has no brake": [brake, "Math.min(overdueMs, maxPauseMs)", "0", timers, "changes nothing"],
  "long work is slowed": [brake, "this.watch.rowsWritten() === this.rowsBefore", "true", timers, "long work"],
  "brake holds the next timer": [brake, "timerMs !== this.timerMs || ", "", timers, "changes nothing"],
  "slow part ends an export": ["caller/export", "opened?.remind()", "undefined", restores, "five minutes"],
  "download continues in another file": ["export-bucket", "rest?.etag === etag", "rest", restores, "continued"],
  "restore lowers the index": [calls, "described.index ?? 0", "0", numbers, "clocks"],
  "creation lowers the index": [unlisted, "Math.max(...indexes)", "0", numbers, "clocks"],
  "creations disagree": ["node-tables", "return decided.startMs;", "return startMs;", numbers, "at once"],
  "creation of 0.9.0 is not continued": [unlisted, "startMsOf(living[0].groupId)", "Date.now()", numbers, "has begun"],
};
