/** Asks the group of an object to list, retry or cancel its work, for `$admin` and the HTTP API. */

import { reportGroup } from "../../group/administration/node-status.ts";
import type { ErrorMessage } from "../../group/base/advice.ts";
import { ApiError } from "../../group/base/errors.ts";
import type { Target } from "../../group/base/target.ts";
import { clientOf } from "../../group/client/binding-clients.ts";
import type { WorkItem, WorkListOptions, WorkPage, WorkSelection } from "../../node/protocol/work.ts";
import { thrownText } from "../base/thrown-text.ts";
import { withNewId, write } from "../calls/object-calls.ts";
import { type CallResult, decodeResult, encodeCall, noSuchMethod } from "../codec/call-codec.ts";
import { type WorkListCursor, workMethod, type WorkQuery } from "./work-list.ts";
import type { Steered, Steering } from "./work-steering.ts";

/** The most items of a page, and of one write. */
export const maxWorkItems = 1000;

const listFields = {
  failing: "boolean",
  target: "string",
  id: "string",
  details: "boolean",
  after: "string",
  limit: "number",
};
const retryFields = { id: "string", target: "string", all: "boolean" };

/** Reads from the node with the newest data, which needs no leader and leaves an idle group idle. */
export async function listWork(target: Target, options: WorkListOptions = {}): Promise<WorkPage> {
  const { after, limit = 100, ...filter } = checked(options, listFields);
  if (!Number.isInteger(limit) || limit < 1 || limit > maxWorkItems) {
    throw invalid(`\`limit\` must be an integer from 1 to ${maxWorkItems}.`);
  }
  const request: WorkQuery = { ...filter, limit, after: after === undefined ? null : cursorIn(after) };
  const cluster = clientOf(target);
  const { nodes, newest } = await reportGroup(cluster, target);
  const members = nodes.map(({ member }) => member).filter(({ id }) => id === newest?.status.id);
  const query = encodeCall({ method: workMethod, args: [request] });
  const answer = await cluster.queryNodes(target, {
    query,
    consistency: "stale",
    ...(members.length > 0 && { members }),
  });
  const { items, next } = valueIn(decodeResult(answer.body)) as { items: WorkItem[]; next: WorkListCursor | null };
  return { items, next: next && cursorOf(next) };
}

/** Returns how many items it has changed. */
export async function steerWork(
  target: Target,
  action: Steering["action"],
  selection: WorkSelection,
): Promise<{ readonly count: number }> {
  const fields = action === "cancel" ? { ...retryFields, pending: "boolean" } : retryFields;
  const { all = false, pending = false, ...filter } = checked(selection, fields);
  if ([filter.id !== undefined, filter.target !== undefined, all].filter(Boolean).length !== 1) {
    throw invalid("Select the work by exactly one of `id`, `target` and `all`.");
  }
  const steering = { ...filter, action, failing: filter.id === undefined && !pending, limit: maxWorkItems };
  let [count, after]: [number, WorkListCursor | null] = [0, null];
  do {
    const call = withNewId(target, { method: workMethod, args: [{ ...steering, after } satisfies Steering] });
    const steered = await write(target, call)
      .then((result) => valueIn(result) as Steered)
      .catch(afterChanging(count));
    [count, after] = [count + steered.count, steered.next];
  } while (after !== null);
  return { count };
}

/** Returns a function that adds to an error what the earlier writes have done. A repetition needs no key. */
function afterChanging(count: number): (error: unknown) => never {
  return (error) => {
    if (!(error instanceof ApiError) || (count === 0 && !error.ambiguous)) throw error;
    const rest = count === 0 ? "" : ` ${count} items were changed before that. Repeat the call for the others.`;
    const message: ErrorMessage = (advice) =>
      error.messageIn({ ...advice, retry: () => "It is safe to repeat." }) + rest;
    throw new ApiError(error.code, message, { ambiguous: true, headers: error.headers, facts: error.facts });
  };
}

function valueIn(result: CallResult): unknown {
  if (result.kind === "returned") return result.value;
  if (result.kind === "notARead" || thrownText(result.error) === String(noSuchMethod(workMethod))) {
    throw new ApiError("unavailable", "This object still runs 0.10.0. Try again when the deploy is complete.");
  }
  if (result.error instanceof ApiError) throw result.error;
  throw new ApiError("unavailable", `The object can't change its work at present. ${thrownText(result.error)}`);
}

function checked<Options extends object>(options: Options, types: Readonly<Record<string, string>>): Options {
  if (Object(options) !== options) throw invalid("The options must be an object.");
  for (const [name, value] of Object.entries(options)) {
    if (!Object.hasOwn(types, name)) throw invalid(`Unknown option \`${name}\`. Use ${Object.keys(types).join(", ")}.`);
    if (value !== undefined && typeof value !== types[name]) throw invalid(`\`${name}\` must be a ${types[name]}.`);
    if (value === "" && name !== "after") throw invalid(`\`${name}\` must not be empty.`);
  }
  return options;
}

function cursorOf(position: WorkListCursor): string {
  return new TextEncoder().encode(JSON.stringify(position)).toBase64({ alphabet: "base64url", omitPadding: true });
}

function cursorIn(cursor: string): WorkListCursor {
  try {
    const text = new TextDecoder().decode(Uint8Array.fromBase64(cursor, { alphabet: "base64url" }));
    const [section, queue, number] = JSON.parse(text) as unknown[];
    if (typeof section === "number" && typeof queue === "string" && typeof number === "number") {
      return [section, queue, number];
    }
  } catch {
    // It is refused like any other wrong cursor.
  }
  throw invalid("`after` must be the field `next` of an earlier page.");
}

function invalid(message: string): ApiError {
  return new ApiError("invalid_parameter", message);
}
