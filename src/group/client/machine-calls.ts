/** Sends the commands and queries of `raftGroup` and of effects to a user's state machine. */

import { maxCommandBytes } from "../../node/calls/client-requests.ts";
import { bytesOf } from "../../node/protocol/given-bytes.ts";
import { isObject } from "../../support/json/json.ts";
import { advising, ApiError } from "../base/errors.ts";
import type { Target } from "../base/target.ts";
import { clientOf } from "./binding-clients.ts";
import { checkedKey, drawCallId, hashTag, keyKeptMs, repeatWithKey, reusedKey, tagsOf } from "./call-keys.ts";
import { drawExtras, encodeEnvelope, maxKeptResultBytes, outcomes } from "./envelope.ts";

/** The nodes keep a command's result for this long after the call's timeout, because an attempt can arrive late. */
const keptLongerMs = 5 * 60_000;
/** The most bytes of a user's command. The other 1,000 bytes of an entry are for the envelope with its id. */
const maxProposedBytes = maxCommandBytes - 1000;

export interface Proposal {
  readonly command: Uint8Array;
  readonly key: string | null;
  readonly frees: boolean;
}

/** Reads the arguments of `propose`, and throws if they are invalid. */
export function proposalOf(given: unknown, options: unknown): Proposal {
  const { key, frees = false } = known<Partial<Record<keyof Proposal, unknown>>>(options ?? {}, ["key", "frees"]);
  const checked = { command: checkedBytes(given, "command"), key: checkedKey(key) };
  if (typeof frees !== "boolean") throw new ApiError("invalid_parameter", "frees must be true or false.");
  return { ...checked, frees };
}

/** @param repeatsMs for how long the caller may repeat the command with its key */
export async function propose(
  target: Target,
  { command, key, frees }: Proposal,
  repeatsMs = keyKeptMs,
): Promise<Uint8Array<ArrayBuffer>> {
  const extras = drawExtras(frees);
  const tags = key === null ? { id: drawCallId(), fingerprint: await hashTag(command) } : await tagsOf(key, command);
  // A key must expire on time, and no other id begins like its hash.
  const mayShare = key === null;
  const keptMs = Math.max(target.timeoutMs + keptLongerMs, key === null ? 0 : repeatsMs);
  const advice = key === null ? "To repeat a command safely, give it a key." : repeatWithKey;
  const { body } = await clientOf(target)
    .propose(
      { ...target, machine: "once" },
      encodeEnvelope({ ...tags, keptMs, mayShare, command, extras }),
      true,
      tags.id.toHex(),
    )
    .catch(advising(advice));
  if (body[0] === outcomes.reused) throw reusedKey("command");
  if (body[0] === outcomes.forgotten) {
    const message = `The command has taken effect before, but a result above ${maxKeptResultBytes} bytes is not kept.`;
    throw new ApiError("result_forgotten", message);
  }
  return body.slice(1);
}

export async function query(target: Target, given: unknown = ""): Promise<Uint8Array<ArrayBuffer>> {
  return (await clientOf(target).query(target, checkedBytes(given, "query"))).body.slice();
}

/** An option that was ignored could let a command be applied twice. */
export function known<Options extends object>(options: Options, names: readonly (keyof Options & string)[]): Options {
  const wanted = names.join(" or ");
  if (!isObject(options)) throw new ApiError("invalid_parameter", `The options must be an object with ${wanted}.`);
  const unknown = Object.keys(options).find((name) => !names.includes(name as never));
  if (unknown === undefined) return options;
  throw new ApiError("invalid_parameter", `The option ${unknown} is unknown. Use ${wanted}.`);
}

export function checkedBytes(given: unknown, what: string): Uint8Array {
  const bytes = bytesOf(given, what);
  if (bytes.length <= maxProposedBytes) return bytes;
  throw new ApiError("too_large", `A ${what} can have ${maxProposedBytes} bytes, and this one has ${bytes.length}.`);
}
