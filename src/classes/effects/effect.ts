/**
 * The effects that a method can ask for outside of its object.
 *
 * A replicated method can't call the outside itself, because its writes may still fail to commit. So it describes the
 * request or message as an `Effect`, and passes that to `this.after()`. The effect is stored with the method's writes,
 * and the leader makes it after the commit.
 */

import { hostRefusal } from "./allowed-hosts.ts";

export interface EffectOptions {
  /** The method of this object that receives the `EffectResult`, once. */
  readonly then?: string;
  /** For how long the effect is tried. Default one hour, at most 7 days. */
  readonly withinMs?: number;
}

/** A request to a URL of a host that `RAFT_EFFECT_HOSTS` in wrangler.toml lists. Its value is a `FetchAnswer`. */
export interface FetchEffect extends EffectOptions {
  /** The URL. */
  readonly fetch: string;
  /** Default `GET`. */
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  /** Headers with secrets: the names of the deployment's variables that hold them. */
  readonly secretHeaders?: Readonly<Record<string, string>>;
  readonly body?: string | Uint8Array;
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

/** A call of a replicated object, which takes effect once. Its value is what the method returned. */
export interface ObjectEffect extends EffectOptions {
  /** The name of the binding of the object's class. */
  readonly object: string;
  /** The name of the object. */
  readonly name: string;
  readonly call: string;
  readonly args?: readonly unknown[];
}

export type Effect = FetchEffect | QueueEffect | ServiceEffect | ObjectEffect;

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
   * The called method threw this error, or the effect was given up. An effect that was given up may still have
   * happened.
   */
  | { readonly id: string; readonly ok: false; readonly error: Error; readonly givenUp: boolean };

/**
 * Returns the effect's target: the host, queue, service or object that it goes to. Effects with the same target happen
 * one after the other, in their order. For an invalid effect, throws a `TypeError` that says how to correct it.
 */
export function targetOf(effect: Effect, hosts: readonly string[]): string {
  refuseUnknownFields(effect);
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
  throw new TypeError("An effect has one of the fields fetch, queue, service and object.");
}

const fieldsOf = {
  fetch: ["method", "headers", "secretHeaders", "body"],
  queue: ["message"],
  service: ["call", "args"],
  object: ["name", "call", "args"],
};

function refuseUnknownFields(effect: Effect): void {
  const found = Object.entries(fieldsOf).find(([kind]) => kind in effect);
  if (found === undefined) return;
  const known = [...found.flat(), "then", "withinMs"];
  const unknown = Object.keys(effect).find((field) => !known.includes(field));
  if (unknown !== undefined) throw new TypeError(`Unknown field \`${unknown}\` of an effect. Use ${known.join(", ")}.`);
}

/**
 * Refuses the name of a binding or a secret that the Worker does not have, because the effect would be given up. A secret
 * may have been passed in place of its name, so the error does not repeat that.
 */
export function requireBindings(effect: Effect, env: object): void {
  const binding: unknown = ["queue", "service", "object"]
    .map((kind) => Reflect.get(effect, kind) as unknown)
    .find(Boolean);
  if (typeof binding === "string" && !(binding in env)) throw new TypeError(`The Worker has no binding ${binding}.`);
  if (!("fetch" in effect)) return;
  for (const [header, name] of Object.entries(effect.secretHeaders ?? {})) {
    if (typeof name === "string" && typeof Reflect.get(env, name) === "string") continue;
    throw new TypeError(
      `The Worker has no secret with the name in secretHeaders["${header}"]. Pass the name, such as "PAY_KEY", not the value.`,
    );
  }
}

function textIn<Kind extends Effect>(effect: Kind, field: keyof Kind & string): string {
  const value = effect[field];
  if (typeof value === "string") return value;
  throw new TypeError(`The field ${field} of an effect must be a string.`);
}

function requireCall(effect: ServiceEffect | ObjectEffect): void {
  textIn(effect, "call");
  if (effect.args === undefined || Array.isArray(effect.args)) return;
  throw new TypeError("The field args of an effect must be an array.");
}

/** A request that can never be built would delay all later effects for its host. */
function requireRequest({ fetch: url, method = "GET", headers = {}, secretHeaders = {}, body }: FetchEffect): void {
  if (Object(body) === body && !ArrayBuffer.isView(body) && !((body as unknown) instanceof ArrayBuffer)) {
    throw new TypeError("The body of an effect must be a string or bytes. For JSON, pass JSON.stringify(value).");
  }
  const [invalid] = Object.entries(headers).find(([, value]) => !["string", "number"].includes(typeof value)) ?? [];
  if (invalid !== undefined) throw new TypeError(`The header ${invalid} of an effect must be a string.`);
  try {
    void new Request(url, { method, headers: { ...headers, ...secretHeaders }, body: body ?? null });
  } catch (error) {
    throw new TypeError(`This request can't be sent: ${error instanceof Error ? error.message : String(error)}`, {
      cause: error,
    });
  }
}
