/** Streams of watch messages that a test writes itself, instead of a node. */

import type { Authorizer } from "../../../src/store/http/auth/auth.ts";
import type { Position } from "../../../src/group/routing/transport/node-call.ts";
import type { Call } from "../../../src/store/etcd/call.ts";
import type { ClusterClient, MessageStream } from "../../../src/group/client/cluster-client.ts";
import type { StoreClient } from "../../../src/store/service/store.ts";
import type { SubscribeOptions } from "../../../src/group/streams/subscription.ts";
import type { Item } from "../../../src/store/model/model.ts";
import type { WatchEvent, WatchMessage, WatchRequest } from "../../../src/store/model/watch-model.ts";
import { decodeWatchRequest, encodeWatchMessage } from "../../../src/store/model/watch-codec.ts";
import { FakeNamespace } from "../../group/fake-namespace.ts";

const position: Position = { node: "n2", term: "7", index: "9", leader: "n1", generation: 0 };

/** A stream in the format of a node. */
export class FakeStream implements MessageStream {
  readonly position = position;
  readonly request: WatchRequest;
  closed = false;
  private readonly messages: Uint8Array[] = [];
  private wake: () => void = () => undefined;

  constructor({ request }: SubscribeOptions) {
    this.request = decodeWatchRequest(request)!;
  }

  write(...messages: readonly WatchMessage[]): void {
    this.messages.push(...messages.map(encodeWatchMessage));
    this.wake();
  }

  async next(): Promise<IteratorResult<Uint8Array, undefined>> {
    while (this.messages.length === 0 && !this.closed) await new Promise<void>((resolve) => (this.wake = resolve));
    const value = this.messages.shift();
    return value === undefined || this.closed ? { done: true, value: undefined } : { done: false, value };
  }

  takeArrived(): Uint8Array | undefined {
    return this.messages.shift();
  }

  async return(): Promise<IteratorResult<Uint8Array, undefined>> {
    this.closed = true;
    this.wake();
    return { done: true, value: undefined };
  }

  [Symbol.asyncIterator](): this {
    return this;
  }
}

/** All that a watch needs of its call. */
export class FakeWatches {
  readonly streams: FakeStream[] = [];
  readonly call: Call;
  /** The first message of each stream. */
  begin: readonly WatchMessage[] = [{ type: "created", revision: 5 }];
  /** The store's revision. */
  revision = 5;
  /** How often it was read. */
  reads = 0;

  constructor(signal: AbortSignal) {
    const subscribe = (_: unknown, options: SubscribeOptions): Promise<MessageStream> => {
      const stream = new FakeStream(options);
      stream.write(...this.begin);
      this.streams.push(stream);
      return Promise.resolve(stream);
    };
    const cluster = { subscribe } as unknown as ClusterClient;
    const target = new FakeNamespace().target(1000);
    const query = (): Promise<object> => {
      this.reads += 1;
      return new Promise((resolve) => setImmediate(resolve, { revision: this.revision, position }));
    };
    this.call = {
      cluster,
      authorizer: {} as Authorizer,
      store: { cluster, target, query } as unknown as StoreClient,
      target,
      url: "http://localhost",
      signal,
      background: () => undefined,
    };
  }

  get stream(): FakeStream {
    return this.streams.at(-1)!;
  }
}

export function putEvent(key: string, modRevision: number): WatchEvent {
  return { type: "put", item: itemOf(key, modRevision, "v"), previous: null };
}

export function deleteEvent(key: string, modRevision: number): WatchEvent {
  return { type: "delete", item: itemOf(key, modRevision, ""), previous: itemOf(key, modRevision - 1, "v") };
}

function itemOf(key: string, modRevision: number, value: string): Item {
  const [bytes, content] = [new TextEncoder().encode(key), new TextEncoder().encode(value)];
  const revisions = { createRevision: 2, modRevision, version: 1 };
  const texts = { lease: "0", contentType: "", metadata: "" };
  return { key: bytes, ...revisions, ...texts, valueBytes: content.length, value: content };
}
