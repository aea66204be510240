/** Decides when an idle object deletes its expired results and messages, which its timer command does. */

import type { KeptResults } from "../../group/client/kept-results.ts";
import { dayMs } from "../../support/time/time.ts";
import type { ExpiryWindow } from "../../node/contract/remains.ts";
import type { Messages } from "../sockets/messages.ts";
import { maxKeptMs } from "./command-runner.ts";
import type { LogRecord } from "./log-record.ts";
import type { Pieces } from "./pieces.ts";

interface Remains {
  readonly results: KeptResults;
  readonly messages: Messages;
  readonly pieces: Pieces;
  /** The object's time at its last command. */
  readonly calledMs: number;
}

const deletesRemains =
  /^(?:DELETE FROM replicated_(?:attendance|calls|messages|pieces)\b|INSERT INTO replicated_messages VALUES \(\?, \?, '', )/;

/** @param aheadMs how far the cluster time is ahead of the object's time */
export function windowOf(
  { results, messages, pieces, calledMs }: Remains,
  aheadMs: number,
  keepMs: number,
): ExpiryWindow | null {
  const expiries = [results.oldest(1)[0]?.untilMs, messages.firstExpiryMs, pieces.hasAny ? calledMs : null];
  const expiredMs = Math.min(...expiries.map((expiryMs) => expiryMs ?? Infinity));
  if (expiredMs === Infinity) return null;
  // A result does not show its age, but it was stored at most `maxKeptMs` before its expiry.
  const fromMs = expiredMs + Math.max(dayMs, keepMs - maxKeptMs + dayMs) + aheadMs;
  return { fromMs, byMs: fromMs + dayMs };
}

export function onlyDeletesRemains(record: LogRecord | undefined): boolean {
  if (record?.kind !== "command" || record.kept !== null) return false;
  return record.changes.length > 0 && record.changes.every(({ statement }) => deletesRemains.test(statement));
}
