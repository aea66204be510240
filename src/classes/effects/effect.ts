/**
 * The effects that a method can ask for outside of its object.
 *
 * A replicated method can't call the outside itself, because its writes may still fail to commit. So it describes the
 * request or message as an `Effect`, and passes that to `this.after()`. The effect is stored with the method's writes,
 * and the leader makes it after the commit.
 */

import { hostRefusal } from "./allowed-hosts.ts";
import { requireStoreCall, type StoreCall } from "./store-calls.ts";

export interface EffectOptions {
  /** The method of this object that receives the `EffectResult`, once. In a list, the method's further arguments follow its name. */
  readonly then?: string | readonly [method: string, ...args: unknown[]];
  /**
   * For how long the effect is retried after its first attempt, at most 7 days. With `then` the default is one hour.
   * Without either, the effect is never given up.
   */
  readonly withinMs?: number;
  /** Effects for one target keep their order only within a lane, such as the id of an order. At most 200 characters. */
  readonly lane?: string | number;
}

/** A request to a URL of a host that `RAFT_EFFECT_HOSTS` in wrangler.toml lists. Its value is a `FetchAnswer`. */
export interface FetchEffect extends EffectOptions {
  /** The URL. */
  readonly fetch: string | URL;
  /** Default `GET`. */
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>> | Iterable<readonly string[]>;
  /** Headers with secrets: the names of the deployment's variables that hold them. */
  readonly secretHeaders?: Readonly<Record<string, string>>;
  /** `URLSearchParams` are sent as a form, as by `fetch`. */
  readonly body?: string | ArrayBuffer | ArrayBufferView | URLSearchParams;
}

/** A message to a queue. It has no value. */
export interface QueueEffect extends EffectOptions {
  /** The name of the queue's binding. */
  readonly queue: string;
  readonly message: unknown;
}

/** A call of another Worker. Its value is what the method returned. */
export interface ServiceEffect extends EffectOptions {
  /** The name of the Worker's binding. */
  readonly service: string;
  readonly call: string;
  readonly args?: readonly unknown[];
}

/** A call of a replicated object or of a state machine, which takes effect once. Its value is what the method returned. */
export interface ObjectEffect extends EffectOptions {
  /** The name of the binding of the class. */
  readonly object: string;
  /** The name of the object, or of the state machine's group. */
  readonly name: string;
  /** A method of the object. For a state machine, `propose` or `query` of its {@link RaftGroup}. */
  readonly call: string;
  readonly args?: readonly unknown[];
}

/** A call of the key-value store, which takes effect once. Its value is what the method returned. Its `withinMs` is at most 23 hours. */
export interface StoreEffect extends EffectOptions {
  /**
   * The name of a service binding to the entrypoint `Raft`, or `"Raft"` for that export of this Worker. If the Worker has
   * no binding `RAFT`, that name means the export too.
   */
  readonly store: string;
  /** The group, for the export. A binding has its group in its props. */
  readonly group?: string;
  /** A method of the entrypoint {@link Raft}. */
  readonly call: StoreCall;
  readonly args?: readonly unknown[];
}

export type Effect = FetchEffect | QueueEffect | ServiceEffect | ObjectEffect | StoreEffect;

/** A `FetchEffect` as it is stored. */
export interface PlainRequest extends FetchEffect {
  readonly fetch: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | ArrayBuffer | ArrayBufferView;
}

export type PlainEffect = PlainRequest | Exclude<Effect, FetchEffect>;

/** The response to a `FetchEffect`. */
export interface FetchAnswer {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string;
}

/** How an effect has ended, for the method that `then` names. */
export type EffectResult<Value = unknown> =
  | { readonly id: string; readonly ok: true; readonly value: Value }
  /**
   * The called method threw this error, or the effect was given up or cancelled. In those two cases it may still have
   * happened.
   */
  | { readonly id: string; readonly ok: false; readonly error: Error; readonly givenUp: boolean };

/** Converts the objects that `fetch` takes to data. */
export function asPlain(effect: Effect): PlainEffect {
  if (!("fetch" in effect)) return effect;
  const { fetch: url, headers: given, body } = effect;
  const plain = { ...effect, fetch: url instanceof URL ? url.href : url } as PlainRequest;
  const isForm = body instanceof URLSearchParams;
  if (!isForm && !(Symbol.iterator in Object(given))) return plain;
  if (!(Symbol.iterator in Object(given))) requireHeaders(plain);
  const headers = new Headers(given as HeadersInit | undefined);
  if (isForm && !headers.has("content-type")) {
    headers.set("content-type", "application/x-www-form-urlencoded;charset=UTF-8");
  }
  const joined = Object.fromEntries([...headers.keys()].map((name) => [name, headers.get(name) ?? ""]));
  return { ...plain, headers: joined, ...(isForm && { body: body.toString() }) };
}

/**
 * Returns the effect as it is stored. After a rollback, a leader of 0.10.0 would give up an effect for the store, and send
 * one for a state machine in `RAFT_NODE` to its own class. With this field it tries a queue instead, fails, and keeps it.
 */
export function asStored(effect: PlainEffect): PlainEffect {
  const isNew = "store" in effect || ("object" in effect && effect.object === "RAFT_NODE" && isMachineCall(effect));
  return isNew ? { ...effect, queue: "RAFT_NODE" } : effect;
}

export function isMachineCall({ call }: ObjectEffect): boolean {
  return call === "propose" || call === "query";
}

/**
 * Returns the effect's target: the host, queue, service, object or store that it goes to.
 * For an invalid effect, throws a `TypeError` that says how to correct it.
 */
export function targetOf(effect: PlainEffect, hosts: readonly string[]): string {
  refuseUnknownFields(effect);
  requireLane(effect);
  if ("fetch" in effect) {
    const refusal = hostRefusal(effect.fetch, hosts);
    if (refusal !== null) throw new TypeError(refusal);
    requireRequest(effect);
    return `fetch ${new URL(effect.fetch).origin}`;
  }
  if ("queue" in effect) return `queue ${textIn(effect, "queue")}`;
  if ("service" in effect) {
    requireCall(effect);
    return `service ${textIn(effect, "service")}`;
  }
  if ("object" in effect) {
    requireCall(effect);
    if (typeof effect.name !== "string") throw new TypeError("The name of an object is a string.");
    return `object ${textIn(effect, "object")}/${effect.name}`;
  }
  if ("store" in effect) {
    requireCall(effect);
    requireStoreCall(effect);
    return `store ${textIn(effect, "store")}${"group" in effect ? `/${textIn(effect, "group")}` : ""}`;
  }
  throw new TypeError("An effect has one of the fields fetch, queue, service, object and store.");
}

/** Returns the name of the method that awaits the result, and its further arguments. */
export function thenOf({ then }: Effect): readonly [method: string, ...args: unknown[]] | undefined {
  return Array.isArray(then) || then === undefined ? (then as [string] | undefined) : [then as string];
}

const maxLaneLength = 200;

function requireLane({ lane }: Effect): void {
  if (lane === undefined || Number.isFinite(lane) || (typeof lane === "string" && lane.length <= maxLaneLength)) return;
  throw new TypeError(`The lane of an effect must be a number, or a string of at most ${maxLaneLength} characters.`);
}

const fieldsOf = {
  fetch: ["method", "headers", "secretHeaders", "body"],
  queue: ["message"],
  service: ["call", "args"],
  object: ["name", "call", "args"],
  store: ["group", "call", "args"],
};

function refuseUnknownFields(effect: Effect): void {
  const found = Object.entries(fieldsOf).find(([kind]) => kind in effect);
  if (found === undefined) return;
  const known = [...found.flat(), "then", "withinMs", "lane"];
  const unknown = Object.keys(effect).find((field) => !known.includes(field));
  if (unknown !== undefined) throw new TypeError(`Unknown field \`${unknown}\` of an effect. Use ${known.join(", ")}.`);
}

function textIn<Kind extends Effect>(effect: Kind, field: keyof Kind & string): string {
  const value = effect[field];
  if (typeof value === "string") return value;
  throw new TypeError(`The field ${field} of an effect must be a string.`);
}

function requireCall(effect: ServiceEffect | ObjectEffect | StoreEffect): void {
  textIn(effect, "call");
  if (effect.args === undefined || Array.isArray(effect.args)) return;
  throw new TypeError("The field args of an effect must be an array.");
}

/** A request that can never be built would delay all later effects for its host. */
function requireRequest(effect: PlainRequest): void {
  const { fetch: url, method = "GET", headers = {}, secretHeaders = {}, body } = effect;
  if (Object(body) === body && !ArrayBuffer.isView(body) && !((body as unknown) instanceof ArrayBuffer)) {
    throw new TypeError(
      "The body of an effect must be a string, bytes or URLSearchParams. For JSON, pass JSON.stringify(value).",
    );
  }
  requireHeaders(effect);
  try {
    void new Request(url, { method, headers: { ...headers, ...secretHeaders }, body: body ?? null });
  } catch (error) {
    throw new TypeError(`This request can't be sent: ${error instanceof Error ? error.message : String(error)}`, {
      cause: error,
    });
  }
}

function requireHeaders({ headers = {} }: PlainRequest): void {
  const [invalid] = Object.entries(headers).find(([, value]) => !["string", "number"].includes(typeof value)) ?? [];
  if (invalid !== undefined) throw new TypeError(`The header ${invalid} of an effect must be a string.`);
}
