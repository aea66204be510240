/** The rules that keep moves, exports and rollbacks safe for the clients of a group. */

import type { Guard } from "../guard-mutants.ts";

const [moves, rollbacks] = ["world/moves/moves", "world/moves/rollbacks"];
const [repetition, unfinished] = ["store/backup/restore/repetition", "world/moves/unfinished"];
const [execute, undone] = ["store/backup/restore/execute", "store/machine/idempotency/undone-writes"];

export const guards: Readonly<Record<string, Guard>> = {
  "target in use is not raised": [execute, "succeeds || raisedTo > status.revision", "succeeds", moves, "by bucket"],
  "file raises too late": [
    "store/backup/import/export-succession",
    'origin === "foreign" && hasBackup !== undefined',
    "false",
    moves,
    "by file",
  ],
  "watch misses deletions": [
    "store/machine/watch/watch-hub",
    "isResumed ? undefined : firstOwn",
    "true ? undefined : firstOwn",
    moves,
    "by bucket",
  ],
  "export drops private keys": [
    "tools/cli/raft-store",
    "companionPrefixes(Buffer.from(prefix))",
    "[]",
    moves,
    "to ndjson",
  ],
  "import misplaces private keys": [
    "tools/cli/commands/import",
    "movedKey(record.key, 0, toBytes(prefix))",
    "Buffer.concat([toBytes(prefix), record.key])",
    moves,
    "to json",
  ],
  "retry reports an undone write": [
    "store/machine/machine",
    'recordsIn(this.marks?.(), "rollback")',
    "[]",
    rollbacks,
    "retry",
  ],
  "rollback fails a neighbour's retry": [undone, "if (!isCovered) return false;", "", rollbacks, "retry"],
  "unfinished restore is not named": [
    "deployment/health/backup-age",
    "unfinishedMs.length > 0",
    "false",
    rollbacks,
    "for weeks",
  ],
  "repetition takes a part": [repetition, "begun === null ||", "true ||", rollbacks, "for weeks"],
  "source of an unfinished restore expires": [
    "store/backup/archive/expiry",
    "hasState(backup, state)",
    "false",
    rollbacks,
    "for weeks",
  ],
  "changed value is not reported": [
    "store/backup/restore/source-changes",
    "next.modRevision > from",
    "false",
    moves,
    "source has changed",
  ],
  "deleted key is not reported": [
    "store/backup/restore/source-changes",
    "else gone.push(item);",
    "",
    moves,
    "source has changed",
  ],
  "expiry is reported": [
    "store/backup/restore/source-changes",
    "await hasEndedEarly(ask, gone, from)",
    "gone.length > 0",
    moves,
    "source has changed",
  ],
  "write to private keys is no second state": [
    "store/backup/restore/plan",
    "if (from.group === into.group) await refuseTwoStates(request, unfinished, archive, moment);",
    `const { pagesOf } = await import("../export/export.ts");
    const { value: items } = await pagesOf(store, new Uint8Array(0), {}).next();
    const last = (items ?? []).toSorted((one, other) => other.modRevision - one.modRevision)[0];
    if (from.group === into.group && last?.key[0] !== 0x5f) await refuseTwoStates(request, unfinished, archive, moment);`,
    unfinished,
    "private keys alone",
  ],
  "failed repetition ends its restore": [
    "store/backup/restore/progress",
    " || isRepeated",
    "",
    unfinished,
    "fails before",
  ],
  "advice leaves out the prefix": [repetition, "only: escaped(only),", "", unfinished, "a neighbour's write"],
  "advice has the options of another restore": [
    repetition,
    "textOf(door, begun,",
    "textOf(door, request,",
    unfinished,
    "named",
  ],
  "refused restore decides later": [
    "store/backup/restore/progress",
    "?.mayHaveEffect !== false",
    " !== null",
    rollbacks,
    "wrote nothing",
  ],
  "records overwrite each other": [
    "node/membership/administration",
    "(request.ifMarks ?? marks) !== marks",
    "false",
    rollbacks,
    "read too early",
  ],
  "groups share a full window": [
    "store/service/coordination/full-windows",
    `\`\${group} `,
    "`",
    moves,
    "full in one group",
  ],
  "percent sign is not escaped": ["store/model/private-keys", "/[%/]/g", "/[/]/g", moves, "percent sign"],
  "range from another prefix is not undone": [
    undone,
    " || range.to > prefixEnd(range.from.slice(0, length))",
    "",
    rollbacks,
    "two bounds",
  ],
};
