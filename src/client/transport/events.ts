/** Reads server-sent events from a response (HTML Standard, section 9.2). */

import { parseJson } from "../base/json.ts";

export interface ServerEvent {
  readonly event: string;
  readonly id: string | undefined;
  readonly data: unknown;
}

/** The server sends a comment every 15 seconds. A longer silence means that the connection is lost. */
const silentMs = 40_000;

/** Yields the events that have arrived together. Ends with the connection. */
export async function* readEvents(
  body: ReadableStream<Uint8Array>,
  signal: AbortSignal,
): AsyncGenerator<ServerEvent[], void> {
  const reader = body.getReader();
  const decoder = new TextDecoder();
  const cancel = (): void => void reader.cancel().catch(() => {});
  signal.addEventListener("abort", cancel);
  let rest = "";
  try {
    while (!signal.aborted) {
      const timer = setTimeout(cancel, silentMs);
      // A lost connection ends the stream.
      const read = await reader.read().catch(() => undefined);
      clearTimeout(timer);
      if (read?.value === undefined) return;
      const text = rest + decoder.decode(read.value, { stream: true });
      const blocks = text.split("\n\n");
      rest = blocks.pop() ?? "";
      const events = blocks.flatMap(parse);
      if (events.length > 0) yield events;
    }
  } finally {
    signal.removeEventListener("abort", cancel);
    cancel();
  }
}

export function parseEvents(text: string): ServerEvent[] {
  return text.split("\n\n").flatMap(parse);
}

/** A block without data is a comment, or sets the time to reconnect. */
function parse(block: string): ServerEvent[] {
  const fields = new Map(
    block.split("\n").map((line) => {
      const at = line.indexOf(": ");
      return [line.slice(0, at), line.slice(at + 2)] as const;
    }),
  );
  const data = fields.get("data");
  if (data === undefined) return [];
  return [{ event: fields.get("event") ?? "message", id: fields.get("id"), data: parseJson(data) }];
}
