/** Checks that each watch has received all changes of its keys, once and in order, although no client called any more. */

import { demand } from "../breach.ts";
import type { Watch } from "../watcher.ts";
import type { Change } from "./store-changes.ts";
import type { CommittedHistory } from "./committed-history.ts";

/** @param byMs the time by which all changes must have arrived */
export function checkWatch(watch: Watch, isLast: boolean, byMs: number, committed: CommittedHistory): void {
  const { name, prefix, fromRevision, heard } = watch;
  if (fromRevision === null) return;
  const expected = committed.changes.filter(({ revision, key }) => revision >= fromRevision && key.startsWith(prefix));
  const told = heard.filter(({ atMs }) => atMs <= byMs).map(({ text }) => text);
  const texts = expected.map(textOf);
  const from = `${name}, which watches ${prefix}* from ${fromRevision} on,`;
  for (const [at, text] of told.entries()) {
    // A watch that ended with a recovery may have received changes that were lost.
    if (!isLast && isLost(text, expected[at], committed)) return;
    demand(texts[at] === text, "a watch misses nothing", () => `${from} is told ${text} instead of ${texts[at]}`);
  }
  const missed = texts.slice(told.length);
  demand(!isLast || missed.length === 0, "a watch misses nothing", () => `${from} is not told ${missed.join(", ")}`);
}

/** Whether a recovery has skipped the revision of an event. Nothing else leaves a gap in the revisions. */
function isLost(text: string, expected: Change | undefined, { changes }: CommittedHistory): boolean {
  const told = Number.parseInt(text, 10);
  return expected === undefined || (expected.revision > told && changes.every(({ revision }) => revision !== told));
}

function textOf({ type, revision, key, value }: Change): string {
  return type === "put" ? `${revision} ${key}=${value}` : `${revision} ${key} deleted`;
}
