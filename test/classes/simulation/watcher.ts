/** A client that hears the messages of an object, and goes on behind the last one after each outage. */

import { groupTarget } from "../../../src/group/base/target.ts";
import type { Env } from "../../../src/support/settings/env.ts";
import { encodeLiveRequest } from "../../../src/classes/sockets/live-request.ts";
import { clientOf } from "../../../src/group/client/binding-clients.ts";
import type { Isolate } from "./application.ts";

interface Frame {
  readonly type: string;
  readonly number: number;
  readonly missed?: boolean;
  readonly message?: string;
}

const decoder = new TextDecoder();

export class Watcher {
  readonly object: string;
  readonly heard: string[] = [];
  /** The number of messages before the first one that it hears. Null until it is connected. */
  first: number | null = null;
  /** Whether it was told that it has missed something. */
  hasMissed = false;
  private seen: number | null = null;

  constructor(object: string) {
    this.object = object;
  }

  async listen({ env }: Isolate): Promise<void> {
    const target = groupTarget(env as unknown as Env, this.object);
    for (;;) {
      try {
        const stream = await clientOf(target).subscribe(target, { request: this.ask(), resume: () => this.ask() });
        for await (const message of stream) this.take(JSON.parse(decoder.decode(message)) as Frame);
      } catch {
        // No node has served it in time.
        await new Promise((resolve) => setTimeout(resolve, 100));
      }
    }
  }

  private take({ type, number, missed, message }: Frame): void {
    this.seen = number;
    if (type === "state") {
      this.first ??= number;
      this.hasMissed ||= missed === true;
    } else this.heard.push(message ?? "");
  }

  private ask(): Uint8Array {
    const client = { id: "watcher", key: "key", data: "null", shown: null, state: null };
    return encodeLiveRequest({ ...client, topics: ["ran"], after: this.seen });
  }
}
