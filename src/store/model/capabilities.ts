/**
 * Decides whether a version of the rules allows a command.
 *
 * During a deploy, old and new nodes apply the same log. An old node can't decode a command with a field that it does not know, so
 * it refuses the command as `malformed`. If a new node executed that command, their stores would differ from then on. So the new
 * node refuses it too, until the group has rules that no old node agrees to.
 *
 * The tables below therefore have a row for each kind and each field of a command, and one without a row does not compile.
 * "Add a field" in CONTRIBUTING.md has the steps.
 */

import type { Command, CommandBody, Compare, Operation, TxnOperation } from "./model.ts";
import { hasLargeValue } from "./operations.ts";
import { type Capability, newestRules, supports } from "./rules.ts";

/**
 * Marks a field that its object has had from the start, so that all rules allow it. A field that is added later is
 * optional, and needs a new capability: a named feature that begins with one version of the rules (`rules.ts`).
 */
const original = null;

type Need<Value> = undefined extends Value ? Capability : Capability | typeof original;
type Plain = string | number | boolean | Uint8Array | readonly unknown[] | null | undefined;
/** The row of a field that holds an object also has the table of that object. */
type Row<Value> = [Value] extends [Plain] ? Need<Value> : readonly [Need<Value>, FieldRules<NonNullable<Value>>];
/** `keyof` alone would miss a field that only some members of a union have. */
type FieldName<Part> = Part extends unknown ? keyof Part : never;
type FieldValue<Part, Name> = Part extends unknown ? (Name extends keyof Part ? Part[Name] : undefined) : never;

/** The capability that each field of an object needs, if the field is present. */
export type FieldRules<Part> = { readonly [Name in FieldName<Part>]: Row<FieldValue<Part, Name>> };

const span = { key: original, rangeEnd: original };

export const commandFields: FieldRules<Omit<Command, "body">> = {
  idempotency: [original, { key: original, fingerprint: original, session: original }],
  origin: [
    "origins",
    { author: original, quota: [original, { prefixes: original, maxKeys: original, maxBytes: original }] },
  ],
  maxAnswerBytes: "resultLimits",
  isLine: "lines",
  laterKeys: "lines",
  hasId: "commandIds",
};

export const compareFields: FieldRules<Compare> = { ...span, result: original, target: original, operand: original };

/** The row `kind` has the capability that the whole command or operation needs. */
export const fieldsByKind: { readonly [Part in CommandBody | Operation as Part["kind"]]: FieldRules<Part> } = {
  range: {
    kind: original,
    ...span,
    limit: original,
    revision: original,
    sortTarget: original,
    sortOrder: original,
    keysOnly: original,
    countOnly: original,
    minModRevision: original,
    maxModRevision: original,
    minCreateRevision: original,
    maxCreateRevision: original,
  },
  put: {
    kind: original,
    key: original,
    value: original,
    contentType: original,
    metadata: original,
    lease: original,
    ttlMs: original,
    previous: original,
    ignoreValue: original,
    ignoreLease: original,
  },
  delete: { kind: original, ...span, previous: original },
  increment: {
    kind: original,
    key: original,
    delta: original,
    limits: ["incrementLimits", { ttlMs: original, min: original, max: original }],
  },
  txn: { kind: original, compares: original, success: original, failure: original },
  waiter: { kind: "waiters", ...span, createRevision: original, action: original, slots: "givingUp" },
  limit: {
    kind: "rateLimits",
    name: original,
    windowMs: original,
    sliding: original,
    action: original,
    max: original,
    cost: original,
  },
  compact: { kind: original, revision: original },
  leaseGrant: { kind: original, id: original, ttlMs: original },
  leaseRevoke: {
    kind: original,
    id: original,
    spared: "owners",
    holder: ["checkedRevocations", { key: original, createRevision: original }],
  },
  leaseKeepAlive: { kind: original, ids: original },
  timer: { kind: original, graceMs: "leaseGrace" },
  sessionOpen: { kind: original, ttlMs: original },
  trimIdempotency: { kind: "trimIdempotency" },
  expireIdempotency: { kind: "expiringKeys", beforeMs: original },
  trimSessions: { kind: "reclaim", ids: original, upTo: original },
  reclaim: { kind: "reclaim" },
  stopConversion: { kind: "deletedApart" },
  raise: { kind: "raise", revision: original },
};

/**
 * Whether this version of the rules allows the command and all its fields.
 *
 * @param rules the version, or undefined for the newest one
 */
export function rulesAllow(rules: number | undefined, command: Command): boolean {
  if (rules === undefined || rules >= newestRules) return true;
  const { body } = command;
  // The tables see only whether a field is present. A new value of an old field needs a check like this one.
  if (body.kind === "txn" && !supports(rules, "largeValues") && hasLargeValue(body)) return false;
  return allowsFields(rules, command, commandFields) && allowsPart(rules, body);
}

function allowsPart(rules: number, part: CommandBody | Operation): boolean {
  return allowsFields(rules, part, fieldsByKind[part.kind]) && (part.kind !== "txn" || allowsSteps(rules, part));
}

function allowsSteps(rules: number, { compares, success, failure }: TxnOperation): boolean {
  const allows = (operation: Operation): boolean => allowsPart(rules, operation);
  const allowsCompares = compares.every((compare) => allowsFields(rules, compare, compareFields));
  return allowsCompares && success.every(allows) && failure.every(allows);
}

interface Table {
  readonly [field: string]: Capability | null | readonly [Capability | null, Table];
}

function allowsFields(rules: number, part: object, table: Table): boolean {
  for (const field in table) {
    const row = table[field] ?? original;
    if (row === original) continue;
    const value: unknown = Reflect.get(part, field);
    if (value === undefined) continue;
    const need = typeof row === "string" ? row : row[0];
    if (need !== original && !supports(rules, need)) return false;
    const hasFields = typeof row !== "string" && typeof value === "object" && value !== null;
    if (hasFields && !allowsFields(rules, value, row[1])) return false;
  }
  return true;
}
