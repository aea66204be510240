/**
 * Lets the calls that wait in a stub travel together, so that keeping their order does not cost a round trip for each.
 *
 * A stub gives its calls their turns one after another. The call whose turn it is takes the calls directly behind it
 * along, if all of them write or all of them read. Each finds its outcome when its own turn comes. If it finds none, it
 * has had no effect, and is sent alone.
 */

import type { Target } from "../../group/base/target.ts";
import { ApiError, returning } from "../../group/base/errors.ts";
import { needsName } from "../calls/ids.ts";
import { withNewId } from "../calls/object-calls.ts";
import { clientOf } from "../../group/client/binding-clients.ts";
import {
  type Call,
  type CallResult,
  decodeResult,
  encodeCall,
  encodeWrite,
  nameOfCall,
  type Sent,
} from "../codec/call-codec.ts";

/** The leader has the results of a batch in memory at once. Each can have 1.5 MB, and `maxBatchAnswerBytes` must hold. */
const maxCalls = 10;
/** A call with longer arguments travels alone, so that no batch is refused for its size. */
const maxArgumentBytes = 64 * 1024;

export type PlainCall = Sent<Call> & { readonly args: Uint8Array };

/** Undefined for a call that has to be sent alone. */
type Outcome = CallResult | ApiError | undefined;

export class Turn {
  next: Turn | undefined;
  /** Undefined if the call must travel alone, or has been sent with others before. */
  private call: PlainCall | undefined;
  /** Set while the outcome of a joint trip waits for this turn. */
  private trip: { readonly outcomes: Promise<readonly Outcome[]>; readonly at: number } | undefined;

  constructor(call: PlainCall | undefined) {
    this.call = call !== undefined && call.args.length <= maxArgumentBytes ? call : undefined;
  }

  /** Whether `send` may return a result. */
  get isShared(): boolean {
    return this.trip !== undefined || (this.call !== undefined && this.next?.call !== undefined);
  }

  /** Returns undefined if the call has to be sent alone. */
  async send(left: () => Target): Promise<CallResult | undefined> {
    if (this.trip === undefined) await this.takeOthersAlong(left);
    const { trip } = this;
    [this.trip, this.call] = [undefined, undefined];
    const outcome = trip && (await trip.outcomes)[trip.at];
    if (outcome instanceof ApiError) throw outcome;
    return outcome;
  }

  private async takeOthersAlong(left: () => Target): Promise<void> {
    const cluster = clientOf(left());
    const isRead = await cluster.mayBeRead(left(), this.call?.method ?? "");
    const { readMethods, keepsResults } = cluster.classTraits;
    // The retry of a batch would run a call without a kept result again, after the later ones.
    if (readMethods === undefined || !(isRead || keepsResults)) return;
    const [turns, calls]: [Turn[], PlainCall[]] = [[], []];
    for (let turn = this as Turn | undefined; turn?.call !== undefined && turns.length < maxCalls; turn = turn.next) {
      if (readMethods.includes(turn.call.method) !== isRead) break;
      turns.push(turn);
      calls.push(turn.call);
    }
    if (turns.length < 2) return;
    const outcomes = (isRead ? readAll : writeAll)(left(), calls);
    for (const [at, turn] of turns.entries()) [turn.call, turn.trip] = [undefined, { outcomes, at }];
  }
}

/** Reads at the same time, and accepts the results up to the first one that shows an earlier state than the one before. */
async function readAll(target: Target, calls: readonly PlainCall[]): Promise<readonly Outcome[]> {
  const cluster = clientOf(target);
  const answers = await Promise.all(calls.map((call) => cluster.query(target, encodeCall(call)).catch(returning())));
  const outcomes: Outcome[] = [];
  let lastIndex = 0;
  for (const answer of answers) {
    if (answer instanceof ApiError) return outcomes.length === 0 ? [answer] : outcomes;
    const [result, index] = [decodeResult(answer.body), Number(answer.position.index)];
    if (index < lastIndex || result.kind === "notARead" || lacksName(result)) break;
    outcomes.push(result);
    lastIndex = index;
  }
  return outcomes;
}

async function writeAll(target: Target, calls: readonly PlainCall[]): Promise<readonly Outcome[]> {
  const commands = calls.map((call) => withNewId(target, call));
  const name = nameOfCall((commands[0] as (typeof commands)[number]).id);
  const { answers } = await clientOf(target).proposeLines(target, commands.map(encodeWrite), name);
  const results = answers.map((answer) => (answer instanceof ApiError ? answer : decodeResult(answer.body)));
  const lastAccepted = results.findLastIndex((one) => (one instanceof ApiError ? one.ambiguous : !lacksName(one)));
  return results.map((result, at) => {
    if (result instanceof ApiError) return at === 0 || at <= lastAccepted ? result : undefined;
    if (!lacksName(result)) return result;
    // The caller would send the name and repeat the call, which must not happen after a later one.
    if (at < lastAccepted) return new ApiError("unavailable", "The object was being created. Call again.");
    return at === 0 ? result : undefined;
  });
}

function lacksName(result: CallResult): boolean {
  return result.kind === "threw" && needsName(result.error);
}
