/** A client with a watch, which reconnects and resumes as an `EventSource` does. */

import { EventReader, type ServerSentEvent } from "../../harness/event-reader.ts";
import type { Client } from "./client.ts";
import type { Runtime } from "./exchange.ts";

/** The changes that a client received until it had to start a new watch. */
export interface Watch {
  readonly name: string;
  readonly prefix: string;
  /** The first revision of the watch. Null until the node has sent it. */
  fromRevision: number | null;
  readonly heard: { readonly atMs: number; readonly text: string }[];
}

const retryMs = 1000;

export class Watcher {
  readonly watches: Watch[] = [];
  private readonly client: Client;
  private readonly prefix: string;
  private readonly runtime: Runtime;
  private lastId: string | null = null;

  constructor(client: Client, prefix: string, runtime: Runtime) {
    this.client = client;
    this.prefix = prefix;
    this.runtime = runtime;
  }

  /** Reconnects until the run ends. */
  async watch(): Promise<void> {
    for (;;) {
      await this.connect().catch(() => undefined);
      await new Promise((resolve) => setTimeout(resolve, retryMs));
    }
  }

  private async connect(): Promise<void> {
    const { client, prefix, lastId } = this;
    if (lastId === null) this.watches.push({ name: client.name, prefix, fromRevision: null, heard: [] });
    const headers = lastId === null ? {} : { "last-event-id": lastId };
    const response = await client.fetch("GET", `watch?prefix=${prefix}`, { headers });
    if (response.status !== 200) {
      // The next changes were compacted, so the client starts a new watch.
      if ((await response.text()).includes(`"compacted"`)) this.lastId = null;
      return;
    }
    const reader = new EventReader(response as unknown as Response);
    for (let told = await reader.next(); told !== undefined; told = await reader.next()) this.take(told);
  }

  private take({ event, id, data }: ServerSentEvent): void {
    const { nowMs } = this.runtime.timeline;
    this.runtime.note(this.client.name, `hears ${event} ${JSON.stringify(data).slice(0, 120)}`);
    this.lastId = event === "compacted" ? null : (id ?? this.lastId);
    const watch = this.watches.at(-1);
    if (watch === undefined) return;
    if (event === "created") watch.fromRevision ??= Number(data["revision"]) + 1;
    const change = `${String(data["mod_revision"])} ${String(data["key"])}`;
    if (event === "put") watch.heard.push({ atMs: nowMs, text: `${change}=${String(data["value"])}` });
    if (event === "delete") watch.heard.push({ atMs: nowMs, text: `${change} deleted` });
  }
}
