/** Types, helpers and common parameters for the descriptions of resources in OpenAPI. */

import type { ErrorCode } from "../../cluster/errors.ts";

export type Method = "get" | "put" | "post" | "patch" | "delete";

/** A JSON schema of OpenAPI 3.1. */
export type Schema = Readonly<Record<string, unknown>>;

/** By name. */
export type ParameterDescriptions = Readonly<
  Record<string, { readonly description: string; readonly schema?: Schema; readonly required?: boolean }>
>;

/** By media type. */
type ContentDescription = Readonly<Record<string, { readonly schema: Schema; readonly example?: unknown }>>;

export interface Answer {
  readonly description: string;
  readonly content?: ContentDescription;
}

export interface OperationDescription {
  /** Unique. Generated clients use it as the name of the function. */
  readonly id: string;
  readonly summary: string;
  readonly description?: string;
  /** The query parameters besides `timeout`. Null if there is no `timeout` either. The route refuses all others. */
  readonly query?: ParameterDescriptions | null;
  readonly headers?: ParameterDescriptions;
  readonly body?: { readonly required: boolean; readonly content: ContentDescription };
  /** Successful responses by status. */
  readonly answers: Readonly<Record<number, Answer>>;
  /** Errors besides those of all paths in the same scope. */
  readonly errors?: readonly ErrorCode[];
}

/** The paths of one resource. */
export interface ResourceDescription {
  readonly name: string;
  readonly description: string;
  /** Missing: below `/v1` and `/v1/groups/{group}`. `root`: below `/`. `both`: below all three. */
  readonly scope?: "root" | "both";
  readonly paths: Readonly<Record<string, Readonly<Partial<Record<Method, OperationDescription>>>>>;
  /** Schemas by name, for `schemaOf`. */
  readonly schemas?: Readonly<Record<string, Schema>>;
}

/** A reference to a named schema. */
export function schemaOf(name: string): Schema {
  return { $ref: `#/components/schemas/${name}` };
}

export function listOf(items: Schema): Schema {
  return { type: "array", items };
}

/** A field is optional if its name ends with `?`. */
export function objectOf(fields: Readonly<Record<string, Schema>>): Schema {
  const properties = Object.fromEntries(Object.entries(fields).map(([name, field]) => [name.replace("?", ""), field]));
  const required = Object.keys(fields).filter((name) => !name.endsWith("?"));
  return { type: "object", properties, ...(required.length > 0 && { required }) };
}

/** Makes all of these fields optional. */
export function optional(fields: Readonly<Record<string, Schema>>): Readonly<Record<string, Schema>> {
  return Object.fromEntries(Object.entries(fields).map(([name, field]) => [name.replace(/\??$/, "?"), field]));
}

export const text: Schema = { type: "string" };
export const truth: Schema = { type: "boolean" };
export const whole: Schema = { type: "integer", minimum: 0 };
export const encoding = oneOf("utf8", "base64");
export const revisions = { create_revision: whole, mod_revision: whole, version: whole };

export function textThat(description: string, more: Schema = {}): Schema {
  return { type: "string", description, ...more };
}

export function oneOf(...values: readonly string[]): Schema {
  return { enum: values };
}

export function either(...schemas: readonly Schema[]): Schema {
  return { anyOf: schemas };
}

export function nullable(schema: Schema): Schema {
  return either(schema, { type: "null" });
}

export function json(schema: Schema, example?: unknown): ContentDescription {
  return { "application/json": example === undefined ? { schema } : { schema, example } };
}

/** A response in JSON. A string is the name of a schema. */
export function answer(description: string, schema: Schema | string): Answer {
  return { description, content: json(typeof schema === "string" ? schemaOf(schema) : schema) };
}

export const binaryBody = { required: false, content: { "*/*": { schema: { type: "string", format: "binary" } } } };
export const events = { description: "Server-sent events.", content: { "text/event-stream": { schema: text } } };
export const lastEventId = { description: "The same as the header `Last-Event-ID`, for pages that cannot set it." };

const duration = { type: "string", pattern: "^\\d+(ms|s|m)$" } as const;

const timeout = { description: "Time limit of the request, from `1ms` to `60s`. Default: `10s`.", schema: duration };

/** All query parameters of an operation. */
export function queryOf({ query }: OperationDescription): ParameterDescriptions {
  return query === null ? {} : { timeout, ...query };
}

export const consistencyParameter: ParameterDescriptions = {
  consistency: {
    description: "Default: `linearizable`. `stale` returns the state of one node, which may be behind.",
    schema: oneOf("linearizable", "stale"),
  },
};

export const readDescriptions: ParameterDescriptions = {
  ...consistencyParameter,
  max_staleness: { description: "The maximum age of the state. Requires `stale`.", schema: duration },
  node: { description: "The node that serves the request.", schema: text },
  min_index: {
    description: "The `X-Raft-Index` of an earlier response. The result is at least as new.",
    schema: whole,
  },
};

export const idempotencyHeaders: ParameterDescriptions = {
  "Idempotency-Key": { description: "The request takes effect at most once under this key, even if it is retried." },
  "Idempotency-Session": { description: "The session of the idempotency key." },
};

/** Errors of writes that need space. */
export const capacityErrors = ["store_full", "quota_exceeded"] as const;

export const numberErrors = ["not_a_number", "number_overflow", "number_below_min", "number_above_max"] as const;

/** Errors of requests with an `Idempotency-Key`. */
export const idempotencyErrors = ["idempotency_key_reused", "result_forgotten", "too_many_keys"] as const;
/** The same where the key may belong to a session. */
export const repeatErrors = [...idempotencyErrors, "session_expired"] as const;
