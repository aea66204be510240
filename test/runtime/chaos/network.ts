/** The simulated network: passes on all calls between nodes, according to its rules. */

import { once } from "node:events";
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { Agent, request } from "undici";
import type { Random } from "../../simulation/core/random.ts";
import { deliveryPath, nodeOf } from "./routed-namespace.ts";

/** The condition of one direction of a link. */
export interface LinkRule {
  readonly blocked: boolean;
  /** Blocks calls between nodes, but not those of the Worker. */
  readonly peersBlocked: boolean;
  readonly lossRate: number;
  /**
   * Only for calls between nodes. The Worker's calls are never repeated, because a write without an idempotency key
   * would happen twice.
   */
  readonly duplicateRate: number;
  readonly delayMs: number;
  /** The greatest random deviation from the delay. */
  readonly jitterMs: number;
  /** The bandwidth of the link, which carries one message after the other; infinite without a limit. */
  readonly bytesPerMs: number;
}

const perfectLink: LinkRule = {
  blocked: false,
  peersBlocked: false,
  lossRate: 0,
  duplicateRate: 0,
  delayMs: 0,
  jitterMs: 0,
  bytesPerMs: Number.POSITIVE_INFINITY,
};

/** A rule for some of the links while it is active. */
export interface Condition {
  readonly applies: (from: string, to: string) => boolean;
  readonly rule: Partial<LinkRule>;
}

/** A completed call with its response. */
export interface Exchange {
  readonly from: string;
  readonly to: string;
  readonly path: string;
  readonly request: Uint8Array;
  readonly answer: Uint8Array;
}

/** The call whose response is an endless stream. */
const streamPath = "subscribe";
/** The capacity of a slow link's queue. Messages beyond it are lost. */
const mostBehindMs = 1000;
/** How often a stream checks whether its link works again. */
const lookMs = 50;

const betweenNodes: ReadonlySet<string> = new Set(["raft", "snapshot"]);

/** After this time an unanswered call is dropped. The nodes give up much earlier. */
const forgetAfterMs = 15_000;

export class Network {
  private readonly conditions = new Set<Condition>();
  /** The time at which each slow link will have delivered its queue. */
  private readonly freeAtMs = new Map<string, number>();
  /** Counts what happened to calls. */
  readonly counts = { passed: 0, blocked: 0, lost: 0, duplicated: 0, delayed: 0, queued: 0, failed: 0 };
  /** Called for each call between nodes just before its caller receives the response. */
  onExchange: (exchange: Exchange) => void = () => {};
  private readonly random: Random;
  private readonly urlOf: (node: string) => string | null;
  private readonly server: Server;
  private readonly agent = new Agent({ keepAliveTimeout: 4000, connections: 256, pipelining: 1 });
  private closing = false;

  /** @param urlOf returns the address of a node's process, or null if it is not running */
  constructor(random: Random, urlOf: (node: string) => string | null) {
    this.random = random;
    this.urlOf = urlOf;
    this.server = createServer((incoming, outgoing) => void this.carry(incoming, outgoing));
  }

  async listen(): Promise<string> {
    await new Promise<void>((done) => this.server.listen(0, "127.0.0.1", done));
    return `http://127.0.0.1:${(this.server.address() as AddressInfo).port}`;
  }

  async close(): Promise<void> {
    this.closing = true;
    this.server.closeAllConnections();
    this.server.close();
    await this.agent.destroy();
  }

  /** Applies a rule. Returns a function that removes it. */
  impose(condition: Condition): () => void {
    this.conditions.add(condition);
    return () => void this.conditions.delete(condition);
  }

  private link(from: string, to: string): LinkRule {
    let rule = perfectLink;
    for (const condition of this.conditions) {
      if (condition.applies(from, to)) rule = { ...rule, ...condition.rule };
    }
    return rule;
  }

  private async carry(incoming: IncomingMessage, outgoing: ServerResponse): Promise<void> {
    try {
      const [, from = "", name = "", path = ""] = (incoming.url ?? "").split("/");
      const to = nodeOf(decodeURIComponent(name));
      const body = await readAll(incoming);
      const headers = passedOn(incoming.headers);
      const call: Call = { name, path, method: incoming.method === "GET" ? "GET" : "POST", headers, body };
      const isOfPeers = betweenNodes.has(path);
      if (!(await this.passes(from, to, call.body.length, isOfPeers))) return this.vanish(outgoing);
      if (path === streamPath) {
        const opened = await this.open(to, call);
        return await this.stream(from, to, opened, outgoing);
      }
      if (isOfPeers && this.random.chance(this.link(from, to).duplicateRate)) {
        this.counts.duplicated += 1;
        void this.forward(to, call).catch(() => {});
      }
      const answer = await this.forward(to, call);
      if (!(await this.passes(to, from, answer.body.length, isOfPeers))) return this.vanish(outgoing);
      this.counts.passed += 1;
      this.onExchange({ from, to, path, request: call.body, answer: answer.body });
      outgoing.writeHead(answer.status, answer.headers).end(answer.body);
    } catch {
      // The process has ended, so the caller's connection breaks.
      this.counts.failed += 1;
      outgoing.destroy();
    }
  }

  /** Waits as long as the link takes. Returns false if the message is lost. */
  private async passes(from: string, to: string, bytes: number, isOfPeers: boolean): Promise<boolean> {
    const rule = this.link(from, to);
    const queueMs = this.queueMs(`${from} ${to}`, bytes / rule.bytesPerMs);
    if (queueMs === null || this.random.chance(rule.lossRate)) {
      this.counts.lost += 1;
      return false;
    }
    const waitMs = rule.delayMs + this.random.between(-rule.jitterMs, rule.jitterMs) + queueMs;
    if (waitMs >= 1) {
      this.counts.delayed += 1;
      await sleep(waitMs);
    }
    // A message in transit is lost if the link is cut.
    const { blocked, peersBlocked } = this.link(from, to);
    if (!blocked && !(peersBlocked && isOfPeers)) return true;
    this.counts.blocked += 1;
    return false;
  }

  /** The time that a message needs on a slow link; null if its queue is full. */
  private queueMs(link: string, ownMs: number): number | null {
    if (ownMs === 0) return 0;
    const nowMs = performance.now();
    const behindMs = Math.max(0, (this.freeAtMs.get(link) ?? 0) - nowMs);
    if (behindMs > mostBehindMs) return null;
    if (behindMs > 0) this.counts.queued += 1;
    this.freeAtMs.set(link, nowMs + behindMs + ownMs);
    return behindMs + ownMs;
  }

  /** Sends no response, so the caller runs into its timeout. */
  private vanish(outgoing: ServerResponse): void {
    const timer = setTimeout(() => outgoing.destroy(), forgetAfterMs);
    timer.unref();
    outgoing.once("close", () => clearTimeout(timer));
  }

  private async forward(to: string, call: Call): Promise<Answer> {
    const { statusCode: status, headers, body } = await this.open(to, call);
    return { status, headers: passedOn(headers), body: new Uint8Array(await body.arrayBuffer()) };
  }

  /** Makes the call, and resolves when the response begins. */
  private open(to: string, { name, path, method, headers, body }: Call): Promise<Opened> {
    const url = this.urlOf(to);
    if (url === null || this.closing) throw new Error(`${to} is not running`);
    return request(`${url}${deliveryPath}${name}/${path}`, {
      method,
      headers,
      body: method === "GET" ? null : body,
      dispatcher: this.agent,
      headersTimeout: forgetAfterMs,
      bodyTimeout: forgetAfterMs,
    });
  }

  /** Passes on a stream as it arrives. A cut link pauses the stream, and breaks it after a while. */
  private async stream(
    from: string,
    to: string,
    { statusCode, headers, body }: Opened,
    outgoing: ServerResponse,
  ): Promise<void> {
    outgoing.writeHead(statusCode, passedOn(headers));
    outgoing.once("close", () => body.destroy());
    for await (const chunk of body as AsyncIterable<Uint8Array>) {
      for (let heldMs = 0; this.link(to, from).blocked; heldMs += lookMs) {
        if (heldMs > forgetAfterMs) throw new Error("the link was cut for too long");
        await sleep(lookMs);
      }
      if (!outgoing.write(chunk)) await once(outgoing, "drain");
    }
    outgoing.end();
  }
}

type Headers = Record<string, string>;
type Opened = Awaited<ReturnType<typeof request>>;

interface Message {
  readonly headers: Headers;
  readonly body: Uint8Array;
}

interface Call extends Message {
  readonly name: string;
  readonly path: string;
  readonly method: "GET" | "POST";
}

interface Answer extends Message {
  readonly status: number;
}

async function readAll(incoming: IncomingMessage): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  for await (const chunk of incoming as AsyncIterable<Uint8Array>) chunks.push(chunk);
  return new Uint8Array(await new Blob(chunks).arrayBuffer());
}

/** Headers of the protocol between nodes, without those of the connection. */
function passedOn(headers: IncomingMessage["headers"]): Headers {
  const own = Object.entries(headers).filter(([name]) => name.startsWith("x-raft-") || name === "content-type");
  return Object.fromEntries(own.map(([name, value]) => [name, String(value)]));
}
