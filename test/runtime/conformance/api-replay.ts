/** Sends one request of etcd's JSON gateway, to record its response or to compare it with the recorded one. */

import type { ApiRequest } from "./api-requests.ts";
import { difference, fill, type Variables, withPlaceholders } from "./expectation.ts";

export interface Recorded {
  readonly name: string;
  readonly status: number;
  readonly body: unknown;
}

interface Line {
  readonly result?: { readonly watch_id?: string; readonly events?: readonly unknown[] };
}

const withinMs = 30_000;
/** How long a stream is watched for unexpected lines. */
const settleMs = 200;

export async function record(base: URL, request: ApiRequest, variables: Variables): Promise<Recorded> {
  const { name, status, body } = await send(base, request, variables);
  const varying = ["cluster_id", "member_id", "raft_term", ...(request.varying ?? [])];
  const isCompared = request.compares !== "nothing" && request.compares !== "status";
  return { name, status, body: isCompared ? withPlaceholders(body, varying, variables) : "any" };
}

/** Returns the difference; undefined if there is none. */
export async function replay(
  base: URL,
  request: ApiRequest,
  recorded: Recorded,
  variables: Variables,
): Promise<string | undefined> {
  const { compares, otherStatuses = [] } = request;
  try {
    const { status, body } = await send(base, request, variables);
    if (compares !== "nothing" && ![recorded.status, ...otherStatuses].includes(status)) {
      return `status ${status} instead of ${recorded.status}: ${JSON.stringify(body)}`;
    }
    return difference(recorded.body, body, { subset: compares === "subset", variables });
  } catch (error) {
    return String(error);
  }
}

async function send(base: URL, request: ApiRequest, variables: Variables): Promise<Recorded> {
  const controller = new AbortController();
  const timer = setTimeout(() => controller.abort(), withinMs);
  const text = typeof request.body === "object" ? JSON.stringify(request.body) : request.body;
  try {
    const response = await fetch(new URL(request.path, base), {
      signal: controller.signal,
      ...(text !== undefined && { method: "POST", body: fill(text, variables) }),
    });
    const body = await (request.lines === undefined ? readBody(response) : readLines(response, request.lines));
    for (const [name, path] of Object.entries(request.capture ?? {})) variables.set(name, valueAt(body, path));
    return { name: request.name, status: response.status, body };
  } finally {
    clearTimeout(timer);
    controller.abort();
  }
}

function valueAt(value: unknown, path: string): string {
  const found = path
    .split(".")
    .reduce<unknown>((at, name) => (at as Record<string, unknown> | undefined)?.[name], value);
  if (typeof found !== "string") throw new Error(`the response has no ${path}: ${JSON.stringify(value)}`);
  return found;
}

async function readBody(response: Response): Promise<unknown> {
  const text = await response.text();
  try {
    return JSON.parse(text) as unknown;
  } catch {
    return text;
  }
}

/** Reads as many lines as expected, and any that follow at once. */
async function readLines(response: Response, expected: number): Promise<unknown[]> {
  const reader = (response.body as ReadableStream<Uint8Array>).getReader();
  const decoder = new TextDecoder();
  const lines: Line[] = [];
  let text = "";
  let deadline: Promise<undefined> | undefined;
  for (;;) {
    const chunk = await Promise.race([reader.read(), ...(deadline === undefined ? [] : [deadline])]);
    if (chunk === undefined || chunk.done) return joinEvents(lines);
    const parts = (text + decoder.decode(chunk.value, { stream: true })).split("\n");
    text = parts.pop() ?? "";
    lines.push(...parts.filter((part) => part !== "").map((part) => JSON.parse(part) as Line));
    if (joinEvents(lines).length >= expected) deadline = after(settleMs);
  }
}

/**
 * Joins successive events into one message with the last header, because their distribution over messages may differ.
 */
function joinEvents(lines: readonly Line[]): Line[] {
  const joined: Line[] = [];
  for (const line of lines) {
    const before = joined.at(-1)?.result;
    const [earlier, later] = [before?.events, line.result?.events];
    if (earlier !== undefined && later !== undefined && before?.watch_id === line.result?.watch_id) {
      joined[joined.length - 1] = { ...line, result: { ...line.result, events: [...earlier, ...later] } };
    } else {
      joined.push(line);
    }
  }
  return joined;
}

function after(durationMs: number): Promise<undefined> {
  return new Promise((resolve) => setTimeout(resolve, durationMs, undefined));
}
