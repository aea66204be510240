/**
 * Records whether a write of a request may have taken effect, so that each of its errors says so.
 *
 * Suppose that a request writes a key and then reads, and the read times out. The error of the read alone would say
 * that nothing has happened, and the client would retry the whole request. So routing records each write here, and the
 * API passes every error through `qualify`, which marks it as ambiguous.
 */

import { unlessMalformed } from "../../support/bytes/records.ts";
import { decodeOutcomes } from "../../node/protocol/batch.ts";
import { internalPath } from "../../node/protocol/calls.ts";
import { memberRecord } from "../../node/protocol/membership.ts";
import { tablesPath } from "../../node/protocol/tables.ts";
import { type ApiError, inDoubt } from "../base/errors.ts";
import { type CallResult, type NodeCall, retriedPaths } from "../routing/transport/node-call.ts";

type Path = NodeCall["path"];
/** Whether the result of a command leaves it possible that the command has changed the state. */
type ShowsEffect = (result: Uint8Array) => boolean;

/** A call to any other path counts as a write, so a new kind of call errs on the safe side. */
const readingPaths: ReadonlySet<Path> = new Set([
  internalPath.query,
  internalPath.subscribe,
  internalPath.stream,
  internalPath.confirm,
  internalPath.status,
  internalPath.metrics,
  memberRecord.path,
  tablesPath,
]);

/**
 * The writes of one request of a client, shared by all of its targets. A write counts as effective from the moment it
 * is sent, until its result proves that it had no effect. So no step of a request has to know what the earlier ones
 * did.
 */
export class SentWrites {
  /**
   * The generation of each group that has answered the request. Later writes of the request must not reach a successor
   * of the group, after a forced recovery or a deletion.
   */
  readonly generations = new Map<string, number>();
  private readonly showsEffect: ShowsEffect;
  private underWay = 0;
  private hadEffect = false;
  /** Most requests have one write and succeed, so the last result is decoded only on demand. */
  private last: { readonly path: Path; readonly result: CallResult } | null = null;

  constructor(showsEffect: ShowsEffect) {
    this.showsEffect = showsEffect;
  }

  get mayHaveEffect(): boolean {
    this.readLast();
    return this.hadEffect || this.underWay > 0;
  }

  answered(group: string, generation: number): void {
    if (!this.generations.has(group)) this.generations.set(group, generation);
  }

  /**
   * Keeps a repeated write from reaching a group that was deleted and created again after the first attempt. The
   * generation of such a group starts at its epoch, which is the time of its creation in seconds. So if no node has
   * responded yet, the time at which the request began is recorded as the generation.
   */
  tie(group: string, elapsedMs: number): void {
    if (this.generations.has(group)) return;
    this.generations.set(group, Math.max(0, Math.floor((Date.now() - elapsedMs) / 1000)));
  }

  /** Records a call that has just been sent to a node, and returns its result. */
  async track(path: Path, call: Promise<CallResult>): Promise<CallResult> {
    if (readingPaths.has(path)) return await call;
    this.underWay += 1;
    const result = await call;
    this.underWay -= 1;
    this.readLast();
    this.last = { path, result };
    return result;
  }

  qualify(error: ApiError): ApiError {
    return !error.isConclusive && this.mayHaveEffect ? inDoubt(error) : error;
  }

  private readLast(): void {
    if (this.last !== null) this.hadEffect ||= mayHaveEffect(this.last.path, this.last.result, this.showsEffect);
    this.last = null;
  }
}

function mayHaveEffect(path: Path, result: CallResult, showsEffect: ShowsEffect): boolean {
  if (result.kind === "unreachable") return true;
  if (result.kind === "overloaded") return retriedPaths.has(path);
  if (result.kind === "refusal") return result.refusal.ambiguous;
  if (path === internalPath.propose) return showsEffect(result.body);
  if (path !== internalPath.proposeAll) return true;
  const outcomes = unlessMalformed(() => decodeOutcomes(result.body));
  return outcomes?.some((outcome) => (outcome.done ? showsEffect(outcome.result) : outcome.ambiguous)) ?? true;
}
