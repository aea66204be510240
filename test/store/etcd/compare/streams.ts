/** Runs a stream with many watches, a revision in fragments and a progress request, and sums up what a client makes of it. */

import type { Random } from "../../../simulation/core/random.ts";
import { type EtcdApp, LineReader } from "../etcd-app.ts";
import type { Ask } from "./watches.ts";

interface Message {
  readonly header?: { readonly revision?: string };
  readonly watch_id?: string;
  readonly fragment?: boolean;
  readonly events?: readonly { type?: string; kv: { key: string; mod_revision: string }; prev_kv?: object }[];
}

export interface WatchStream {
  say(request: object): void;
  next(): Promise<Message>;
  close(): void;
}

export interface StreamPlan {
  readonly watches: readonly object[];
  readonly keys: readonly string[];
}

const prefix = { key: btoa("s/"), range_end: btoa("s0") };
/** etcd makes fragments of a message of more than 2 MiB. */
const valueBytes = 300_000;
const keyCount = 8;

/** The first two watches and the last one get fragments. There are enough for some of them to share a feed. */
export function planStream(random: Random): StreamPlan {
  const large = { ...prefix, prev_kv: true, fragment: true, filters: ["NOPUT"] };
  const small = Array.from({ length: 40 }, () => ({
    key: btoa(`s/${random.below(2 * keyCount)}`),
    filters: [["NOPUT"], ["NOPUT"], ["NODELETE"], []][random.below(4)],
  }));
  const keys = Array.from({ length: keyCount }, (_, at) => btoa(`s/${at}`));
  return { watches: [large, large, ...small, large], keys };
}

export async function summaryOf(ask: Ask, stream: WatchStream, { watches, keys }: StreamPlan): Promise<object> {
  const created: unknown[] = [];
  for (const [at, watch] of watches.entries()) stream.say({ create_request: { ...watch, watch_id: at + 1 } });
  while (created.length < watches.length) created.push((await stream.next()).watch_id);
  for (const key of keys) await (await ask("/v3/kv/put", { key, value: btoa("v".repeat(valueBytes)) })).text();
  await (await ask("/v3/kv/deleterange", prefix)).text();
  await (await ask("/v3/kv/put", { key: btoa("unwatched") })).text();
  const events: Record<string, string[]> = {};
  let [open, interruptions, missing] = ["", 0, expectedEvents(watches, keys)];
  // etcd 3.4 answers a progress request before the events that it has queued.
  while (missing > 0) {
    const { watch_id: id = "0", fragment, events: more = [] } = await stream.next();
    if (open !== "" && open !== id) interruptions += 1;
    open = fragment === true ? id : "";
    for (const { type = "PUT", kv, prev_kv: before } of more) {
      (events[id] ??= []).push(`${type} ${kv.key} ${kv.mod_revision} ${before !== undefined}`);
    }
    missing -= more.length;
  }
  stream.say({ progress_request: {} });
  const { header, watch_id: id } = await stream.next();
  stream.close();
  return { created, events, interruptions, progress: [id, header?.revision] };
}

function expectedEvents(watches: StreamPlan["watches"], keys: readonly string[]): number {
  return (watches as readonly { key: string; filters: readonly string[] }[]).reduce(
    (sum, { key, filters }) =>
      sum + (2 - filters.length) * (key === prefix.key ? keys.length : Number(keys.includes(key))),
    0,
  );
}

/** etcd's gateway reads no more of a request over HTTP after it has begun to respond. */
export async function socketAt(url: string): Promise<WatchStream> {
  const socket = new WebSocket(`${url.replace("http", "ws")}/v3/watch`);
  const messages = new ReadableStream<string>({
    start: (controller) => socket.addEventListener("message", ({ data }) => controller.enqueue(data as string)),
  }).getReader();
  await new Promise((resolve) => socket.addEventListener("open", resolve));
  return {
    say: (request) => socket.send(JSON.stringify(request)),
    next: async () => (JSON.parse((await messages.read()).value ?? "") as { result: Message }).result,
    close: () => socket.close(),
  };
}

export function streamOf(app: EtcdApp): WatchStream {
  const { readable, writable } = new TextEncoderStream();
  const writer = writable.getWriter();
  const response = app.send("POST", "/v3/watch", { body: readable, duplex: "half" } as RequestInit);
  const lines = response.then((begun) => new LineReader(begun));
  return {
    say: (request) => void writer.write(JSON.stringify(request)),
    next: async () => (await (await lines).next()) ?? {},
    close: () => void lines.then((reader) => reader.cancel()),
  };
}
