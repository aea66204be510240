/**
 * Opens the store of a binding's group, with one cluster client for all bindings of an isolate.
 *
 * The `props` of a service binding are settings in the calling Worker's configuration, which the platform passes with
 * each call. They take the place of a token: they choose the group, and can limit the role and the prefixes.
 */

import { type Access, accessTo, bindingName, type Role, roles } from "../service/access/access.ts";
import { refuseInMaintenance } from "../../group/base/maintenance.ts";
import { ClusterClient } from "../../group/client/cluster-client.ts";
import { GroupRegistrar } from "../service/system/groups/registrar.ts";
import type { KeepAlive } from "../../group/routing/transport/node-call.ts";
import type { SentWrites } from "../../group/client/sent-writes.ts";
import { StoreClient } from "../service/store.ts";
import { defaultGroup } from "../../group/base/target.ts";
import { storeTarget } from "../service/store-target.ts";
import { ApiError } from "../../group/base/errors.ts";
import { type Env, systemGroup } from "../../support/settings/env.ts";
import { isWorkerContext } from "../../support/platform/observed.ts";
import { maxAuthorLength } from "../model/limits.ts";

/** The `props` of a binding. */
export interface BindingProps {
  /** The only group that the binding may use. With `role` or `prefixes`, and for RPC methods, the default is `default`. */
  readonly group?: string;
  /** How long a call waits for the cluster: 1 to 60,000 ms, default 10,000. */
  readonly timeoutMs?: number;
  /** `reader`, `writer` or `admin`, as for a token. Default `admin`. */
  readonly role?: Role;
  /** The prefixes of the keys that the binding may use, and of the names of its locks and elections. Default: all keys. */
  readonly prefixes?: readonly string[];
  /** Stored as the author of its writes. */
  readonly author?: string;
}

export const cluster = new ClusterClient();
export const registrar = new GroupRegistrar(cluster);

const propNames = ["group", "timeoutMs", "role", "prefixes", "author"] satisfies readonly (keyof BindingProps)[];

/**
 * Throws an `ApiError` if the props are invalid.
 *
 * @param ownProps the props that the entrypoint reads itself
 */
export function openStore(
  env: Env,
  context: ExecutionContext<BindingProps | undefined>,
  writes?: SentWrites,
  ownProps: readonly string[] = [],
): StoreClient {
  refuseInMaintenance(env);
  const { group, timeoutMs, access } = readProps(context, ownProps);
  const keepAlive: KeepAlive = Object.assign((work: Promise<unknown>) => context.waitUntil(work), {
    isWorker: isWorkerContext(context),
  });
  const target = storeTarget(env, group, timeoutMs, keepAlive, access, writes);
  const store = new StoreClient(cluster, target);
  if (target.mustExist !== true) registrar.used(group, env, keepAlive);
  return store;
}

interface BindingSettings {
  readonly group: string;
  /** Whether `group` is the only group that the binding may use. */
  readonly isPinned: boolean;
  readonly timeoutMs: number | undefined;
  readonly access: Access | undefined;
}

const limitNames = ["group", "role", "prefixes"];

/** Throws an `ApiError` if the props are invalid. An unknown one, such as `readOnly`, may be meant to limit the rights. */
export function readProps(
  context: { readonly props?: BindingProps | undefined },
  ownProps: readonly string[] = [],
): BindingSettings {
  const given: unknown = context.props ?? {};
  if (typeof given !== "object" || Array.isArray(given)) throw invalidProps("they must be a table");
  const props = given as Readonly<Record<string, unknown>>;
  const known = [...propNames, ...ownProps];
  const unknown = Object.keys(props).find((name) => !known.includes(name));
  if (unknown !== undefined) {
    const advice = /^read_?only$/i.test(unknown) ? 'role = "reader"' : known.join(", ");
    throw invalidProps(`${unknown} is unknown. Use ${advice}`);
  }
  // Props from `ctx.exports` are computed, and a limit without a value would leave the binding with all rights.
  const unset = [...limitNames, ...ownProps].find((name) => name in props && props[name] === undefined);
  if (unset !== undefined) throw invalidProps(`${unset} is undefined. Pass a value, or leave it out`);
  const mistyped = ["group", ...ownProps].find((name) => props[name] !== undefined && typeof props[name] !== "string");
  if (mistyped !== undefined) throw invalidProps(`${mistyped} must be a string`);
  const { group = defaultGroup, timeoutMs } = context.props ?? {};
  if (group === systemGroup) throw new ApiError("invalid_group", "A binding can't use the system group.");
  if (timeoutMs !== undefined && !(Number.isInteger(timeoutMs) && timeoutMs >= 1 && timeoutMs <= maxTimeoutMs)) {
    throw new ApiError("invalid_parameter", `timeoutMs must be a whole number from 1 to ${maxTimeoutMs}.`);
  }
  const isPinned = limitNames.some((name) => name in props);
  return { group, isPinned, timeoutMs, access: accessOf(context.props ?? {}) };
}

const encoder = new TextEncoder();
const unlimited = { expiresAtMs: null, quotas: { keys: 0, bytes: 0, requestsPerSecond: 0 }, scope: "" } as const;

/** Returns the rights that the props give, or undefined for all rights. */
function accessOf({ role, prefixes, author }: BindingProps): Access | undefined {
  if (role === undefined && prefixes === undefined && author === undefined) return undefined;
  if (role !== undefined && !roles.includes(role)) throw invalidProps(`role must be one of ${roles.join(", ")}`);
  if (author !== undefined && !(isText(author) && author.length <= maxAuthorLength)) {
    throw invalidProps(`author must have 1 to ${maxAuthorLength} characters`);
  }
  // An empty list or text, for example from a variable that was never set, must not mean "all keys".
  if (prefixes !== undefined && !areTexts(prefixes)) {
    throw invalidProps("prefixes must be a list of non-empty strings");
  }
  const keys = (prefixes ?? []).map((prefix) => encoder.encode(prefix));
  return accessTo({ name: author ?? bindingName, role: role ?? "admin", groups: ["*"], prefixes: keys, ...unlimited });
}

function isText(value: unknown): boolean {
  return typeof value === "string" && value !== "";
}

function areTexts(value: unknown): boolean {
  return Array.isArray(value) && value.length > 0 && value.every(isText);
}

function invalidProps(problem: string): ApiError {
  return new ApiError("invalid_parameter", `The props of the binding are invalid: ${problem}.`);
}

const maxTimeoutMs = 60_000;
