/** Lets a test call each class as a plain object and as a replicated one, and cause faults. */

import { DurableObject, WorkerEntrypoint } from "cloudflare:workers";
import { replicas } from "../../../../../src/classes/caller/replicas.ts";
import { Replicated } from "../../../../../src/classes/replicated.ts";
import * as classes from "./classes.ts";
import { type Stage, stories } from "./stories.ts";

/** The nodes that take no calls. */
const lost = new Set<string | undefined>();
const serve = Reflect.get(Replicated.prototype, "fetch");
Replicated.prototype.fetch = function (this: Replicated, request) {
  return lost.has(this.ctx.id.name) ? Promise.reject(new Error("lost")) : serve.call(this, request);
};

class Plain extends DurableObject {
  override fetch(request: Request): Promise<Response> {
    return (this as unknown as { onRequest(...args: unknown[]): Promise<Response> }).onRequest(request, this);
  }

  crash(): void {
    this.ctx.abort("crash");
  }
}

class Node extends Replicated {
  crash(): void {
    this.ctx.abort("crash");
  }
}

const twins = (define: (Parent: classes.Base) => unknown): unknown[] =>
  [Plain, Node].map((one) => define(one as never));
export const [PlainAuction, Auction] = twins(classes.auction);
export const [PlainMeter, Meter] = twins(classes.meter);
export const [PlainTags, Tags] = twins(classes.tags);
export const [PlainTrial, Trial] = twins(classes.trial);
export const [PlainCourier, Courier] = twins(classes.courier);
export const [PlainSite, Site] = twins(classes.site);
export const [PlainHibernating, Hibernating] = twins(classes.hibernating);
export const [PlainConfigured, Configured] = twins(classes.configured);
export const [PlainNumbering, Numbering] = twins(classes.numbering);
export const [PlainTraced, Traced] = twins(classes.traced);
export const [PlainBoard, Board] = twins(classes.board);

type Env = Readonly<Record<string, DurableObjectNamespace<Node>>> & {
  readonly Recorder: DurableObjectNamespace<Recorder>;
};

export class Recorder extends DurableObject {
  private readonly notes: string[] = [];

  note(...texts: string[]): string[] {
    this.notes.push(...texts);
    return this.notes.toSorted();
  }
}

export class Notes extends WorkerEntrypoint<Env> {
  async note(name: string, text: string): Promise<void> {
    await this.env.Recorder.getByName(name).note(text);
  }
}

function stageOf(env: Env, binding: string, name: string, isPlain: boolean): Stage<never> {
  const namespace = env[isPlain ? `Plain${binding}` : binding]!;
  const crash = (object: string): Promise<unknown> => namespace.getByName(object).crash().catch(String);
  // An isolate learns its place from its first request, for each binding.
  const elsewhere = (): typeof namespace =>
    ({ getByName: namespace.getByName.bind(namespace), idFromName: namespace.idFromName.bind(namespace) }) as never;
  const replica = (options = {}, from = namespace) => replicas(from).get(name, { timeoutMs: 40_000, ...options });
  const restart = () => Promise.all((isPlain ? [name] : [1, 2, 3].map((at) => `${name}/n${at}`)).map(crash));
  const loseLeader = async (): Promise<unknown> => {
    const node = `${name}/${(await replica().$admin.status()).leader ?? "n1"}`;
    lost.add(node);
    return await crash(node);
  };
  const recorder = `${name} ${isPlain}`;
  return {
    isPlain,
    recorder,
    restart,
    get: (options) => (isPlain ? namespace.getByName(name) : replica(options)) as never,
    elsewhere: () => (isPlain ? namespace.getByName(name) : replica({}, elsewhere())) as never,
    loseLeader: isPlain ? restart : loseLeader,
    notes: () => env.Recorder.getByName(recorder).note(),
  };
}

// oxlint-disable-next-line import/no-default-export
export default {
  /** The path is `/KIND/STORY`. */
  async fetch({ url }: Request, env: Env): Promise<Response> {
    const [, kind, name] = new URL(url).pathname.split("/") as [string, string, keyof typeof stories];
    const { binding, tell } = stories[name];
    return Response.json(await tell(stageOf(env, binding, name, kind === "plain")).catch(String));
  },
};
