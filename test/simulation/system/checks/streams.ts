/** Checks that the commands of a stream took effect once and in their order, and that each got its own answer. */

import { demand } from "../breach.ts";
import type { StreamedPuts } from "../steps/streams.ts";
import type { CommittedHistory } from "./committed-history.ts";

/** After a forced recovery, writes that were acknowledged before may be lost. */
export function checkStream({ client, key, answers, open, failure }: StreamedPuts, committed: CommittedHistory): void {
  if (committed.generation > 0) return;
  const values = committed.of(key).map(({ value }) => Number(value));
  const stream = `the stream of ${client} to ${key}`;
  for (const [at, value] of values.entries()) {
    demand(value === at, "once means once", () => `${stream} has put ${value} after ${at - 1}`);
  }
  demand(!open, "every request is answered", () => `${stream} never ends`);
  demand(failure === null, "every request is answered", () => `${stream}: ${failure}`);
  for (const [at, { id, revision, version }] of answers.entries()) {
    const change = committed.of(key)[at];
    const isOwn = id === at && version === at + 1 && revision === change?.revision;
    demand(
      isOwn,
      "a definite answer stays true",
      () => `${stream} got for ${at} the answer ${String(id)} at ${String(revision)}`,
    );
  }
}
