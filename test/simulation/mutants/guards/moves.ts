/** The rules that keep moves, exports and rollbacks safe for the clients of a group. */

import type { Guard } from "../guard-mutants.ts";

const [moves, rollbacks] = ["moves/moves", "rollbacks"];
const [repetition, unfinished] = ["repetition", "moves/unfinished"];
const [execute, undone] = ["execute", "undone-writes"];

export const guards: Readonly<Record<string, Guard>> = {
  "target in use is not raised": [execute, "succeeds || raisedTo > status.revision", "succeeds", moves, "by bucket"],
  "file raises too late": [
    "export-succession",
    'origin === "foreign" && hasBackup !== undefined',
    "false",
    moves,
    "by file",
  ],
  "watch misses deletions": [
    "watch-hub",
    "isResumed ? undefined : firstOwn",
    "true ? undefined : firstOwn",
    moves,
    "by bucket",
  ],
  "export drops private keys": ["raft-store", "companionPrefixes(Buffer.from(prefix))", "[]", moves, "to ndjson"],
  "import misplaces private keys": [
    "commands/import",
    "movedKey(record.key, 0, toBytes(prefix))",
    "Buffer.concat([toBytes(prefix), record.key])",
    moves,
    "to json",
  ],
  "retry reports an undone write": ["machine", 'recordsIn(this.marks?.(), "rollback")', "[]", rollbacks, "retry"],
  "rollback fails a neighbour's retry": [undone, "if (!isCovered) return false;", "", rollbacks, "retry"],
  "unfinished restore is not named": ["backup-age", "unfinishedMs.length > 0", "false", rollbacks, "for weeks"],
  "repetition takes a part": [repetition, "begun === null ||", "true ||", rollbacks, "for weeks"],
  "source of an unfinished restore expires": [
    "archive/expiry",
    "hasState(backup, state)",
    "false",
    rollbacks,
    "for weeks",
  ],
  "changed value is not reported": ["source-changes", "next.modRevision > from", "false", moves, "source has changed"],
  "deleted key is not reported": ["source-changes", "else gone.push(item);", "", moves, "source has changed"],
  "expiry is reported": [
    "source-changes",
    "await hasEndedEarly(ask, gone, from)",
    "gone.length > 0",
    moves,
    "source has changed",
  ],
  "write to private keys is no second state": [
    "restore/plan",
    "if (from.group === into.group) await refuseTwoStates(request, unfinished, archive, moment);",
    `const { pagesOf } = await import("../export/export.ts");
    const { value: items } = await pagesOf(store, new Uint8Array(0), {}).next();
    const last = (items ?? []).toSorted((one, other) => other.modRevision - one.modRevision)[0];
    if (from.group === into.group && last?.key[0] !== 0x5f) await refuseTwoStates(request, unfinished, archive, moment);`,
    unfinished,
    "private keys alone",
  ],
  "failed repetition ends its restore": ["restore/progress", " || isRepeated", "", unfinished, "fails before"],
  "advice leaves out the prefix": [repetition, "only: escaped(only),", "", unfinished, "a neighbour's write"],
  "advice has the options of another restore": [
    repetition,
    "textOf(door, begun,",
    "textOf(door, request,",
    unfinished,
    "named",
  ],
  "refused restore decides later": [
    "restore/progress",
    "?.mayHaveEffect !== false",
    " !== null",
    rollbacks,
    "wrote nothing",
  ],
  "records overwrite each other": [
    "membership/administration",
    "(request.ifMarks ?? marks) !== marks",
    "false",
    rollbacks,
    "read too early",
  ],
  "groups share a full window": ["full-windows", `\`\${group} `, "`", moves, "full in one group"],
  "percent sign is not escaped": ["private-keys", "/[%/]/g", "/[/]/g", moves, "percent sign"],
  "range from another prefix is not undone": [
    undone,
    " || range.to > prefixEnd(range.from.slice(0, length))",
    "",
    rollbacks,
    "two bounds",
  ],
};
