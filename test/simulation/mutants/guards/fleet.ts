/** Rules of moves and backups whose absence the fleet's checks must notice. */

import type { Guard } from "../guard-mutants.ts";

const scene = ["fleet", "rooms keep their writes"] as const;

export const guards: Readonly<Record<string, Guard>> = {
  "values move back": ["plain-copy", "putValues(kv, page);", "continue;", ...scene],
  "alarm moves back": ["plain-copy", "alarmMs: outline.alarmMs", "alarmMs: null", ...scene],
  "write after a backup": ["change-notices", "changes.some(needsBackup))", "false)", ...scene],
};
