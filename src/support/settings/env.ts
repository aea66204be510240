/**
 * Reads the bindings and variables that wrangler.toml gives to a deployment.
 *
 * The Worker and the nodes get the same `env`. Its variables come from the operator, so most are typed as `unknown`.
 * The `read…` functions here validate the basic ones and fill in the defaults, or throw a `settingError` that names the
 * invalid setting.
 */

import { isObject } from "../json/json.ts";
import { listOf, readFields, wholeNumber } from "./fields.ts";
import { misspeltPlacement } from "./misspelt.ts";
import { settingError, type Warn, warnOfUnknown } from "./setting-error.ts";
import { readTiming, type TimingVariables } from "./timing.ts";

/**
 * The type of `RAFT_NODE`. In a user's project, `wrangler types` gives that namespace the node's class as a type
 * argument. TypeScript 5 assigns such a namespace only to a type that it compares by its methods, so this is an
 * interface of its own.
 */
interface NodeNamespace extends DurableObjectNamespace {
  jurisdiction(jurisdiction: DurableObjectJurisdiction): NodeNamespace;
}

/** The environment of the Worker and of the nodes. Its settings are described in docs/reference/configuration.md. */
export interface Env extends TimingVariables {
  /**
   * The namespace of the store's nodes. In the Worker's own `env`, this may instead be a text variable that names the
   * exported class of the nodes. So read it with `nodesOf` or `inJurisdiction`, which accept both forms.
   */
  readonly RAFT_NODE: NodeNamespace;
  /** The nodes of a new group. Missing: voters in `weur`, `enam` and `eeur`. */
  readonly RAFT_MEMBERS?: unknown;
  /** The jurisdiction to which all nodes are restricted, such as `eu`. Missing: none. */
  readonly RAFT_JURISDICTION?: string | undefined;
  /** How much of the log nodes keep, and how they send snapshots. Missing fields have defaults. */
  readonly RAFT_LOG?: unknown;
  /** How much history the key-value store keeps. Missing: all of it. */
  readonly RAFT_HISTORY?: unknown;
  /** How much a node may store. Missing: what the platform allows. */
  readonly RAFT_STORE?: unknown;
  /** Lets each group replace its missing nodes. Missing: no group does. */
  readonly RAFT_REPAIR?: unknown;
  /** The bucket for backups. Missing: none are made. */
  readonly RAFT_BACKUPS?: R2Bucket;
  /** Which groups and classes the Worker's triggers back up, and for how long. Missing fields have defaults. */
  readonly RAFT_BACKUP_PLAN?: unknown;
  /** The bindings of the replicated classes and state machines, for the health report. Missing: it finds them itself. */
  readonly RAFT_CLASSES?: unknown;
  /** True closes the store to all callers but `API_TOKEN`, and pauses its scheduled backups. `"all"` also closes replicated classes. */
  readonly RAFT_MAINTENANCE?: unknown;
  /** The bearer token of the public API; a secret. */
  readonly API_TOKEN?: string;
  /** The files of the console, or the path that serves them. Missing: `GET /` answers browsers like other clients. */
  readonly RAFT_CONSOLE?: Fetcher | string;
  /** Which JSON Web Tokens the API accepts, and what they allow. Missing: none. */
  readonly RAFT_JWT?: unknown;
  /** Whether the use of a name creates a group, and which other origins may call. Missing fields have defaults. */
  readonly RAFT_ACCESS?: unknown;
  /** The address of `/cdn-cgi/trace`, where nodes ask for their data center. Missing: they do not. */
  readonly RAFT_TRACE_URL?: string;
  /** Cloudflare's version metadata. Missing: nodes report the version of the package alone. */
  readonly RAFT_VERSION?: { readonly id: string; readonly timestamp?: string };
  /** `true` counts the requests of the API by group, status and token. Missing: they are not counted. */
  readonly RAFT_COUNT_REQUESTS?: unknown;
  /** The URL to which the cron trigger posts changes of health; a secret. Missing: it posts none. */
  readonly RAFT_ALERT_WEBHOOK?: string;
  /** `loopback` opens the API without a token to requests for a loopback host name. Only `npm start` sets it. */
  readonly RAFT_OPEN?: string;
}

/** Whether the Worker has the key-value store. It may have only replicated classes instead. */
export function hasStore(env: Partial<Env>): boolean {
  return env.RAFT_NODE !== undefined;
}

/**
 * Whether a binding is the namespace of a Durable Object. A binding to another Worker seems to have any method that one
 * asks for, so only the class tells the two apart. The class is read from the prototype, because a proxy around a
 * binding, such as Sentry's, can wrap `constructor` like a method.
 */
export function isNamespace(binding: unknown): binding is DurableObjectNamespace {
  if (typeof binding !== "object" || binding === null) return false;
  return (Object.getPrototypeOf(binding) as object | null)?.constructor.name === "DurableObjectNamespace";
}

/** An id need not have its name, and can belong to a jurisdiction. But only its own namespace parses it. */
export function hasId(namespace: DurableObjectNamespace, id: DurableObjectId): boolean {
  try {
    return namespace.idFromString(id.toString()).equals(id);
  } catch {
    return false;
  }
}

const idPattern = /^[A-Za-z0-9][A-Za-z0-9_.-]{0,63}$/;

/**
 * True for a valid name of a group or node: 1 to 64 letters, digits, `_`, `.` and `-`, beginning with a letter or
 * digit.
 */
export function isIdentifier(text: string): boolean {
  return idPattern.test(text);
}

/** The group in which a deployment keeps its own data, such as tokens. Only `API_TOKEN` can name it. */
export const systemGroup = "_system";

/** True for the name of any group, the deployment's own included. */
export function isGroupName(text: string): boolean {
  return isIdentifier(text) || text === systemGroup;
}

/** The valid identifiers in a list from outside. Empty for any other value. */
export function identifiersIn(value: unknown): readonly string[] {
  const isId = (id: unknown): id is string => typeof id === "string" && isIdentifier(id);
  return Array.isArray(value) ? value.filter(isId) : [];
}

/** Cloudflare's list, as of November 2026. An object never moves, so a mistyped region could not be corrected. */
export const regions = [
  "wnam",
  "enam",
  "sam",
  "weur",
  "eeur",
  "apac",
  "apac-ne",
  "apac-se",
  "oc",
  "afr",
  "me",
] as const;

/** Voters take part in elections and commits. Learners only receive the log (thesis, section 4.2.1). */
export type MemberRole = "voter" | "learner";

/** A node of a new group, as wrangler.toml lists it. */
export interface MemberSpecification {
  readonly id: string;
  /** The region near which Cloudflare creates its object (`weur`, `enam`, …). */
  readonly locationHint?: string;
  readonly role: MemberRole;
}

/** Never change these: a deployment without `RAFT_MEMBERS` finds its groups by them. */
export const defaultMembers: readonly MemberSpecification[] = [
  { id: "n1", role: "voter", locationHint: "weur" },
  { id: "n2", role: "voter", locationHint: "enam" },
  { id: "n3", role: "voter", locationHint: "eeur" },
];

/**
 * Returns the nodes of a new group, as `RAFT_MEMBERS` lists them. Throws an `Error` that says what is invalid in the
 * setting.
 */
export function readMembers(
  env: Pick<Env, "RAFT_MEMBERS" | "RAFT_JURISDICTION">,
  warn?: Warn,
): readonly MemberSpecification[] {
  const list: unknown = env.RAFT_MEMBERS;
  if (list === undefined) {
    if (env.RAFT_JURISDICTION === undefined) return defaultMembers;
    throw settingError("RAFT_JURISDICTION needs RAFT_MEMBERS, because the default regions are on two continents");
  }
  return checkedMembers(list, (position, field) => pathIn("RAFT_MEMBERS", position, field), settingError, warn);
}

/** Such as `nodes`, `nodes[0]` or `nodes[0].id`. */
export function pathIn(list: string, position?: number, field?: string): string {
  return `${list}${position === undefined ? "" : `[${position}]`}${field === undefined ? "" : `.${field}`}`;
}

/**
 * Checks a list of nodes by the rules of `RAFT_MEMBERS`.
 *
 * @param nameOf what a message calls the list, one of its nodes, or a field of that
 */
export function checkedMembers(
  list: unknown,
  nameOf: (position?: number, field?: string) => string,
  refusal: (problem: string) => Error,
  warn?: Warn,
): readonly MemberSpecification[] {
  if (!Array.isArray(list) || list.length === 0) throw refusal(`${nameOf()} must list at least one node`);
  const members = list.map((item: unknown, position): MemberSpecification => {
    const { id, role = "voter", locationHint = strayRegion(Object(item) as object) } = isObject(item) ? item : {};
    if (isObject(item)) warnOfUnknown(item, ["id", "role", "locationHint"], nameOf(position), warn);
    if (typeof id !== "string" || !isIdentifier(id)) {
      throw refusal(`${nameOf(position, "id")} must be 1 to 64 of letters, digits, "_", "." and "-"`);
    }
    if (role !== "voter" && role !== "learner") {
      throw refusal(`${nameOf(position, "role")} must be "voter" or "learner"`);
    }
    if (locationHint === undefined) return { id, role };
    if (typeof locationHint !== "string") throw refusal(`${nameOf(position, "locationHint")} must be a string`);
    if (!regions.some((region) => region === locationHint)) {
      warn?.(`${nameOf(position, "locationHint")} must be one of ${regions.join(", ")}`);
    }
    return { id, role, locationHint };
  });
  if (new Set(members.map((member) => member.id)).size !== members.length) {
    throw refusal(`${nameOf()} lists an id twice`);
  }
  if (!members.some((member) => member.role === "voter")) {
    throw refusal(`${nameOf()} must list at least one voter`);
  }
  return members;
}

/** Returns why no new group may be created, or null. An existing group has its nodes already, and is not affected. */
export function placementError(env: Omit<Env, "RAFT_NODE">): Error | null {
  const problem = misspeltPlacement(env, regions);
  return problem === null ? null : settingError(`${problem} Until then no group is created, because nodes never move.`);
}

/** Reads the id of a node that a repair has created, such as `r1-weur`. Null for any other id. */
export function parseSuccessor(id: string): { readonly serial: number; readonly region: string | undefined } | null {
  const [, serial, suffix] = /^r([1-9]\d*)(?:-(.+))?$/.exec(id) ?? [];
  const region = regions.find((one) => one === suffix);
  return serial === undefined || region !== suffix ? null : { serial: Number(serial), region };
}

/**
 * Returns the location hint for a caller that knows only a node's id. The first call to an object creates it and fixes
 * its region, so each call that may be the first needs the hint. That concerns only the nodes of `RAFT_MEMBERS` and
 * those that a repair creates. The id of any other node is published after its object has responded.
 */
export function hintById(
  { RAFT_MEMBERS: list = defaultMembers }: Pick<Env, "RAFT_MEMBERS">,
  id: string,
): string | undefined {
  // `readMembers` has checked the list.
  const listed = (list as readonly MemberSpecification[]).find((member) => member.id === id);
  return listed === undefined ? parseSuccessor(id)?.region : (listed.locationHint ?? strayRegion(listed));
}

/** The region in a member's misspelt field. That field refuses new groups, but a refused call still places its object. */
function strayRegion(member: object): string | undefined {
  return regions.find((region) => Object.entries(member).some(([field, value]) => field !== "id" && value === region));
}

/**
 * The global under which `KeyValueNode` leaves the `exports` of its Worker. This module also loads in Node, so it can't import
 * them. The symbol is registered, because the build of a framework has its own copy of this module.
 */
export const workerExports = Symbol.for("durable-raft.workerExports");

/** The binding of the plain object that a local cluster adds for its console. It is not one of the project's classes. */
export const localObjectBinding = "DURABLE_RAFT_PLAIN_OBJECT";

/**
 * The namespace of the nodes. In a `cloudflare.config.ts`, a binding must name a Worker, and a copy or preview would keep the name
 * of production. So `withStore` makes `RAFT_NODE` a variable, which names an export of the running Worker.
 */
export function nodesOf(env: Env): NodeNamespace {
  const given = env.RAFT_NODE as NodeNamespace | string;
  if (typeof given !== "string") return given;
  const nodes = (
    Reflect.get(globalThis, workerExports) as Partial<Record<string, Partial<NodeNamespace>>> | undefined
  )?.[given];
  if (nodes?.idFromName !== undefined) return nodes as NodeNamespace;
  throw settingError(`RAFT_NODE names ${given}, which this Worker does not export as a Durable Object`);
}

/** The environment with a namespace that is restricted to `RAFT_JURISDICTION`. The platform refuses an unknown name. */
export function inJurisdiction(given: Env): Env {
  const nodes = nodesOf(given);
  const env = nodes === given.RAFT_NODE ? given : { ...given, RAFT_NODE: nodes };
  const name = env.RAFT_JURISDICTION as DurableObjectJurisdiction | undefined;
  if (name === undefined) return env;
  try {
    // Without the variable, a namespace is not restricted twice.
    return { ...env, RAFT_NODE: env.RAFT_NODE.jurisdiction(name), RAFT_JURISDICTION: undefined };
  } catch (error) {
    // `wrangler dev` keeps all data on one machine, and has no jurisdictions (2026-12).
    if (/Jurisdiction restrictions are not \w+ in workerd/.test(String(error))) return env;
    throw settingError(`RAFT_JURISDICTION = ${JSON.stringify(name)} was refused by the platform: ${String(error)}`);
  }
}

/** The value of `RAFT_JURISDICTION`, unless the runtime has no jurisdictions. */
export function jurisdictionOf(env: Env): string | undefined {
  const name = env.RAFT_JURISDICTION;
  return name === undefined || inJurisdiction(env).RAFT_JURISDICTION !== undefined ? undefined : name;
}

const positive = wholeNumber(1);
const logLimits = {
  keepEntries: positive,
  keepBytes: positive,
  maxEntries: positive,
  maxBytes: positive,
  maxPageBytes: positive,
  cutIdleMs: positive,
};

/** The limits of the log in wrangler.toml. Throws an `Error` that says what is invalid. */
export function readLogLimits(env: Pick<Env, "RAFT_LOG">): Partial<Record<keyof typeof logLimits, number>> {
  return readFields(env.RAFT_LOG, "RAFT_LOG", logLimits);
}

/** What the platform allows an object to store. */
const defaultStoreBytes = 10_000_000_000;
/** A smaller store would have no space for a single large command. */
export const minStoreBytes = 1_000_000;

/** How many bytes a node may store. Throws an `Error` that says what is invalid. */
export function readStoreLimit(env: Pick<Env, "RAFT_STORE">): number {
  const { maxBytes } = readFields(env.RAFT_STORE, "RAFT_STORE", { maxBytes: wholeNumber(minStoreBytes) });
  return maxBytes ?? defaultStoreBytes;
}

/** `[vars.RAFT_REPAIR]` in wrangler.toml. */
export interface Repair {
  /** How long a node is unreachable before it is replaced. */
  readonly afterMs: number;
  /** Where a new node may go if its own region is sick, the preferred region first. */
  readonly spareRegions: readonly string[];
}

const jurisdictionRegions = new Map([
  ["eu", ["weur", "eeur"]],
  ["us", ["enam", "wnam"]],
  ["fedramp", ["enam", "wnam"]],
]);

/** Undefined without the variable. Throws an `Error` that says what is invalid. */
export function readClasses({ RAFT_CLASSES: given }: Pick<Env, "RAFT_CLASSES">): readonly string[] | undefined {
  if (given === undefined || (Array.isArray(given) && given.every((name) => typeof name === "string"))) return given;
  throw settingError('RAFT_CLASSES must be a list of bindings, such as ["BOOK"]');
}

/** Null if groups do not repair themselves. Throws an `Error` that says what is invalid. */
export function readRepair(env: Pick<Env, "RAFT_REPAIR" | "RAFT_JURISDICTION">): Repair | null {
  const { RAFT_REPAIR: given, RAFT_JURISDICTION: jurisdiction = "" } = env;
  if (given === undefined) return null;
  if (!isObject(given)) throw settingError('RAFT_REPAIR must be a table, such as { spareRegions = ["wnam"] }');
  const allowed: readonly string[] = jurisdictionRegions.get(jurisdiction) ?? regions;
  const because = allowed === regions ? "" : `, because RAFT_JURISDICTION is ${jurisdiction}`;
  const rules = {
    afterMs: wholeNumber(1000),
    spareRegions: listOf(`some of ${allowed.join(", ")}${because}`, (region) => allowed.includes(region)),
  };
  return { afterMs: 1_800_000, spareRegions: [], ...readFields(given, "RAFT_REPAIR", rules) };
}

/** Throws an `Error` that names a setting with which no node of any class starts. */
export function checkNodeSettings(env: Omit<Env, "RAFT_NODE">): void {
  for (const read of [readMembers, readTiming, readRepair, readLogLimits, readStoreLimit]) read(env);
}
