/**
 * Idempotency keys of commands, and the commands that depend on what the store remembers under one: probes and lines.
 *
 * The store remembers the result of a command under its idempotency key, together with a fingerprint of the request. A
 * command with the same key and fingerprint gets that result, and is not executed.
 *
 * A probe uses this to ask for an earlier result: it has the key and the fingerprint of a request, but a body that does
 * nothing. A line is a command of a batch or a stream, which a client may repeat as a whole. The store remembers a line
 * even if it had no effect, because a second run would come after the later lines.
 */

import { sha256 } from "../../support/bytes/digest.ts";
import { decodeCommand, encodeCommand } from "../model/command-codec.ts";
import type { Command, CommandBody, CommandResult, TxnOperation } from "../model/model.ts";

/** A command with this key takes effect once, however often it is sent. */
export interface IdempotencyKey {
  readonly key: string;
  /** The session that the key belongs to. Empty for none. */
  readonly session: string;
}

export type LineFlags = Pick<Command, "isLine" | "laterKeys">;

export const emptyTxn: TxnOperation = { kind: "txn", compares: [], success: [], failure: [] };

/**
 * The body of a probe: a transaction that contains two empty transactions. The caller must be able to tell the probe's
 * own result from a remembered result. This shape allows that, because a remembered result has a write or at most one
 * operation.
 */
const probe: TxnOperation = { ...emptyTxn, success: [emptyTxn, emptyTxn] };

/**
 * Encodes a command that does nothing, under the idempotency key of a transaction that only reads. It is refused if
 * another request has used the key, and renews the session of the key. As a line, it fixes the revision of the read.
 */
export async function encodeKeyCheck(txn: TxnOperation, once: IdempotencyKey, line?: LineFlags): Promise<Uint8Array> {
  return encodeCommand({ body: emptyTxn, ...line, idempotency: { ...once, fingerprint: await fingerprintOf(txn) } });
}

/**
 * Encodes a probe, which returns the remembered result of a request and never executes the request. If the probe is a
 * line, the store remembers it too, so that a late repetition can't execute the request either.
 *
 * @param request the request to ask about. Any points in time in it must count from 1970
 */
export async function encodeProbe(request: CommandBody, once: IdempotencyKey, line?: LineFlags): Promise<Uint8Array> {
  return encodeCommand({ body: probe, ...line, idempotency: { ...once, fingerprint: await fingerprintOf(request) } });
}

/** Turns an encoded line into a probe, so that no repetition executes it. Undefined for a command that the store never executes. */
export function cancellationOf(line: Uint8Array): Uint8Array | undefined {
  const command = decodeCommand(line);
  return command && encodeCommand({ ...command, body: probe });
}

/** Whether a result is that of a probe, so the request was not executed. */
export function isProbeResult(result: CommandResult | undefined): boolean {
  if (result?.status !== "txn") return false;
  const { results } = result.txn;
  return results.length === 2 && results.every((one) => one.kind === "txn" && one.results.length === 0);
}

/** Identifies a request among those with the same idempotency key. Workers of all releases must compute the same one. */
export async function fingerprintOf(body: CommandBody): Promise<Uint8Array> {
  return await sha256(encodeCommand({ body, idempotency: null }));
}

/** A name that all requests with this key share. */
export async function nameOfWrite(once: IdempotencyKey): Promise<string> {
  return (await sha256(`${once.session}\n${once.key}`)).subarray(0, 16).toHex();
}

/** The key under which the store remembers a read that belongs to a request. */
export async function keyOfRead(once: IdempotencyKey): Promise<IdempotencyKey> {
  return { key: `read ${await nameOfWrite(once)}`, session: once.session };
}

/**
 * The first line of a batch or a stream also lists the idempotency keys of the later lines. If that list would make the
 * line longer than this, the list is left out, because the line would be too long for the log.
 */
export const maxFirstLineBytes = 1_700_000;

/**
 * Returns the line at `at`, with the list of the later lines' keys that a first line carries. It is for a sequence
 * whose earlier lines are not proposed.
 */
export function asFirstLine(lines: readonly Uint8Array[], at: number): Uint8Array {
  const [head = new Uint8Array(0), line = head] = [lines[0], lines[at]];
  const [command, laterKeys] = [decodeCommand(line), decodeCommand(head)?.laterKeys?.slice(at)];
  if (command?.isLine !== true || laterKeys === undefined) return line;
  const first = encodeCommand({ ...command, laterKeys });
  return first.length > maxFirstLineBytes ? line : first;
}
