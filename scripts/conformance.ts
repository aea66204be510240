/**
 * `node scripts/conformance.ts FILE`: compares the core with the recorded scenarios of etcd/raft.
 *
 * The file has one `RecordedStep` a line. It derives from etcd/raft's own test data, so it is not in this repository.
 */

import { readFileSync } from "node:fs";
import { type RecordedStep, replay } from "../test/simulation/conformance/replay.ts";
import { skippedExitCode } from "./lib/tally.ts";

const file = process.argv[2];

/** Scenarios of features that this core leaves out, with the reason. */
const outOfScope = new Map([
  ["async_storage_writes.txt", "uses etcd's storage threads; here a turn is one transaction"],
  ["async_storage_writes_append_aba_race.txt", "uses etcd's storage threads; here a turn is one transaction"],
  ["confchange_disable_validation.txt", "uses an option to disable validation, which this core does not have"],
  ["confchange_v1_remove_leader.txt", "a removed leader continues to lead, etcd's legacy default"],
]);

const countsAtOnce = "a single voter counts its own entry in the turn that writes it, etcd/raft in the next Ready";

/** Intended differences, by file and line. */
const intended = new Map([
  ["confchange_v1_add_single.txt:15", countsAtOnce],
  ["confchange_v2_add_double_auto.txt:17", countsAtOnce],
  ["confchange_v2_add_double_auto.txt:42", countsAtOnce],
  ["confchange_v2_add_double_implicit.txt:19", countsAtOnce],
  ["confchange_v2_add_single_auto.txt:17", countsAtOnce],
  ["confchange_v2_add_single_explicit.txt:17", countsAtOnce],
  [
    "forget_leader_prevote_checkquorum.txt:214",
    "a follower without a leader campaigns after it has denied a pre-vote for a shorter log; in etcd/raft it waits for its timer",
  ],
  [
    "snapshot_succeed_via_app_resp_behind.txt:120",
    "a snapshot counts as applied when the core accepts it, in etcd/raft when the host has applied it; both before any response",
  ],
]);

if (file === undefined) {
  console.log("skipped, because no recording of etcd/raft's scenarios was given: node scripts/conformance.ts FILE");
  process.exit(skippedExitCode);
}

const files = new Map<string, RecordedStep[]>();
for (const line of readFileSync(file, "utf8").split("\n")) {
  if (line === "") continue;
  // The file is a recording. A row in another format fails in the replay.
  const step = JSON.parse(line) as RecordedStep;
  files.set(step.file, [...(files.get(step.file) ?? []), step]);
}

let checkpoints = 0;
let matched = 0;
let unexpected = 0;
for (const [name, steps] of files) {
  const reason = outOfScope.get(name);
  if (reason !== undefined) {
    console.log(`skipped  ${name}: ${reason}`);
    continue;
  }
  const result = replay(steps);
  checkpoints += result.checkpoints;
  matched += result.matched;
  const verdict = result.matched === result.checkpoints ? "matches" : "differs";
  console.log(`${verdict}  ${name}: ${result.matched} of ${result.checkpoints}`);
  for (const [line, differences] of Map.groupBy(result.differences, (difference) => difference.line)) {
    const known = intended.get(`${name}:${line}`);
    if (known === undefined) unexpected += 1;
    console.log(`         line ${line}: ${known ?? "not intended"}`);
    for (const { cmd, node, field, expected, actual } of known === undefined ? differences : []) {
      console.log(`           "${cmd}", node ${node}, ${field}: etcd ${expected}, ours ${actual}`);
    }
  }
}
console.log(`checkpoints matched: ${matched} of ${checkpoints}`);
process.exitCode = unexpected === 0 && checkpoints > 0 ? 0 : 1;
