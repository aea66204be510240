/**
 * Refuses an effect in its call if the Worker lacks its binding, or has one of another kind.
 *
 * A binding of Durable Objects does not show whether it has a replicated class, a state machine, the store or plain
 * objects. One of its objects can tell, but a method can't wait for that. So the first such effect of an isolate is
 * accepted provisionally. Its batch then waits for the response, and runs again if that refuses the effect.
 */

import { isIdentifier, type Env, isNamespace } from "../../support/settings/env.ts";
import { ownExports } from "../../support/platform/worker-runtime.ts";
import { askKind, type BindingKind } from "../../group/base/monitor.ts";
import { groupEnvironment } from "../../group/client/binding-clients.ts";
import { checkedBytes, proposalOf } from "../../group/client/machine-calls.ts";
import { isStub, real } from "../sandbox/binding-values.ts";
import { type Effect, type FetchEffect, isMachineCall, type ObjectEffect, type StoreEffect } from "./effect.ts";

/** For each binding, its kind, or undefined if no object has responded. */
const kinds = new WeakMap<object, { readonly kind: BindingKind | undefined; readonly untilMs: number }>();
/** An object that has not responded is asked again after this time. So is a plain one, whose Worker may have been deployed. */
const doubtMs = 60_000;

export class EffectBindings {
  /** The Worker's real bindings and variables. */
  readonly env: object;
  private readonly own: object;
  private readonly ask: (env: Env) => Promise<BindingKind | undefined>;
  /** The effects of the present batch that were accepted or refused by a kind that may be wrong. */
  private readonly unsure: { readonly effect: ObjectEffect; readonly isRefused: boolean }[] = [];

  /**
   * @param own the binding of this object's class
   * @param node the id of this node
   * @param inSlot makes a call within the node's limit of connections
   */
  constructor(
    env: object,
    own: object,
    node: string,
    inSlot: <Result>(call: () => Promise<Result>) => Promise<Result>,
  ) {
    this.env = env;
    this.own = own;
    this.ask = (asked) => inSlot(() => askKind(asked, node));
  }

  /** Throws a `TypeError` that names the remedy. */
  require(effect: Effect): void {
    if ("fetch" in effect) return requireSecrets(effect, this.env);
    const field = ["queue", "service", "object", "store"].find((name) => name in effect) ?? "";
    const name: unknown = Reflect.get(effect, field);
    // `targetOf` refuses a malformed effect.
    if (typeof name !== "string") return;
    if ("store" in effect) return void storeOf(effect, this.env);
    if (!(name in this.env)) throw new TypeError(`The Worker has no binding ${name}.`);
    const binding: unknown = Reflect.get(this.env, name);
    if (!fits(effect, binding)) throw wrongKind(field, name, binding);
    if (!("object" in effect) || binding === this.own) return;
    const known = kinds.get(binding as object);
    const refusal = mismatchOf(effect, known?.kind);
    if (known?.untilMs !== Infinity) this.unsure.push({ effect, isRefused: refusal !== null });
    if (refusal !== null) throw refusal;
  }

  /** Call it after a batch has run. Returns null if its outcome stands, or else a promise of whether it does. */
  confirm(): Promise<boolean> | null {
    return this.unsure.length === 0 ? null : this.holds(this.unsure.splice(0));
  }

  /** Returns undefined if the kind is unknown. */
  async kindOf(name: string): Promise<BindingKind | undefined> {
    const binding: unknown = Reflect.get(this.env, name);
    if (binding === this.own) return "object";
    if (!isNamespace(binding)) return undefined;
    const known = kinds.get(binding);
    if (known !== undefined && Date.now() < known.untilMs) return known.kind;
    const kind = await this.ask(groupEnvironment(binding, this.env));
    kinds.set(binding, { kind, untilMs: kind === undefined || kind === "plain" ? Date.now() + doubtMs : Infinity });
    return kind;
  }

  private async holds(unsure: EffectBindings["unsure"]): Promise<boolean> {
    let isSame = true;
    for (const { effect, isRefused } of unsure) {
      if ((mismatchOf(effect, await this.kindOf(effect.object)) !== null) !== isRefused) isSame = false;
    }
    return isSame;
  }
}

/** Returns why a binding of this kind can't take the effect, or null. */
export function mismatchOf(effect: ObjectEffect, kind: BindingKind | undefined): Error | null {
  const { object, name, args = [] } = effect;
  if (kind === "store") return new TypeError(`${object} has the nodes of the store. Use ${forms.store}.`);
  if (kind === "plain") {
    return new TypeError(
      `${object} has plain Durable Objects, which no effect can call. Call its stub in the method, or replicate its class.`,
    );
  }
  if (kind !== "machine") return null;
  if (!isMachineCall(effect)) return new TypeError(`${object} has a state machine. Call "propose" or "query".`);
  if (!isIdentifier(name)) return new TypeError('The name of a group has 1 to 64 letters, digits, "_", "." or "-".');
  try {
    if (effect.call === "propose") proposalOf(args[0], args[1]);
    else checkedBytes(args[0] ?? "", "query");
    return null;
  } catch (error) {
    return error as Error;
  }
}

/** Returns the entrypoint `Raft` that an effect names, or throws a `TypeError`. */
export function storeOf({ store, group }: StoreEffect, env: object): () => object {
  if (Object.hasOwn(env, store)) {
    const binding: unknown = Reflect.get(env, store);
    if (!isStub(binding)) throw wrongKind("store", store, binding);
    if (group === undefined) return () => binding as object;
    throw new TypeError(`The props of the binding ${store} choose its group. For any group, use store: "Raft".`);
  }
  if (store !== "RAFT" && store !== "Raft") throw new TypeError(`The Worker has no binding ${store}.`);
  const entrypoint = real(ownExports()?.["Raft"]) as ((options: object) => object) | undefined;
  if (entrypoint !== undefined) return () => (group === undefined ? entrypoint : entrypoint({ props: { group } }));
  throw new TypeError("This Worker has neither a service binding RAFT nor an export Raft. Run `npx raftctl add`.");
}

const forms = {
  object: "{ object, name, call, args }",
  service: "{ service, call, args }",
  queue: "{ queue, message }",
  store: '{ store: "RAFT", call, args }',
};

/** A `service` may be any binding that has the method, such as a bucket. */
function fits(effect: Effect, binding: unknown): boolean {
  if (Object(binding) !== binding) return false;
  if (isStub(binding)) return "service" in effect;
  const has = (method: unknown): boolean => typeof Reflect.get(binding as object, String(method)) === "function";
  if (has("idFromName")) return "object" in effect;
  return "service" in effect ? has(effect.call) : "queue" in effect && has("send");
}

function wrongKind(field: string, name: string, binding: unknown): TypeError {
  const wrong = `The binding ${name} does not fit an effect with the field ${field}.`;
  if (isStub(binding)) return new TypeError(`${wrong} It is a service. Use ${forms.service}, or ${forms.store}.`);
  if (isNamespace(binding)) {
    return new TypeError(`${wrong} It has Durable Objects. Use ${forms.object}, or ${forms.store}.`);
  }
  if (Object(binding) !== binding) return new TypeError(`${wrong} It is a variable.`);
  if ("sendBatch" in (binding as object)) return new TypeError(`${wrong} It is a queue. Use ${forms.queue}.`);
  return new TypeError(`${wrong} To call one of its methods, use ${forms.service}.`);
}

/** A secret may have been passed in place of its name, so the error does not repeat that. */
function requireSecrets({ secretHeaders = {} }: FetchEffect, env: object): void {
  for (const [header, name] of Object.entries(secretHeaders)) {
    if (typeof name === "string" && typeof Reflect.get(env, name) === "string") continue;
    throw new TypeError(
      `The Worker has no secret with the name in secretHeaders["${header}"]. Pass the name, such as "PAY_KEY", not the value.`,
    );
  }
}
