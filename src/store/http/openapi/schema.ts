/** Types, helpers and common parameters for the descriptions of resources in OpenAPI. */

import type { ErrorCode } from "../../../group/base/errors.ts";

/** A JSON schema of OpenAPI 3.1. */
export type Schema = Readonly<Record<string, unknown>>;

/** A schema, or the name of a schema in the document's `components`. */
type Named = Schema | string;

/** Schemas by their names, or the schemas of an object's fields by the names of the fields. */
export type Schemas = Readonly<Record<string, Named>>;

/** The schemas of parameters by their names. Each has a `description`, and a required one has `required: true`. */
export type ParameterSchemas = Readonly<Record<string, Schema>>;

/** The schema and an example of a body, for each media type. */
type ContentDescription = Readonly<Record<string, { readonly schema: Schema; readonly example?: unknown }>>;

type Body = { readonly required: boolean; readonly content: ContentDescription };
type Answer = { readonly description: string; readonly content?: ContentDescription };
/** Successful responses by status. */
export type Answers = Readonly<Record<number, Answer>>;

export interface OperationDescription {
  /** Unique. Generated clients use it as the name of the function. */
  readonly id: string;
  readonly summary: string;
  readonly description?: string;
  /** The query parameters besides `timeout`. Null if there is no `timeout` either. The route declares the same names. */
  readonly query?: ParameterSchemas | null;
  readonly headers?: ParameterSchemas;
  readonly body?: Body;
  readonly answers: Answers;
  /**
   * The operation's own errors. `document.ts` adds those that follow from the `scope` of its resource, and from its
   * body, path, parameters and headers.
   */
  readonly errors?: readonly ErrorCode[];
  /**
   * True if an error of the idempotency key is reported in a line of a successful response, as for a batch, and not by
   * the status.
   */
  readonly hasLineErrors?: true;
}

/** The paths of one resource. */
export interface ResourceDescription {
  readonly name: string;
  readonly description: string;
  /**
   * Where the paths are served. By default that is below `/v1` and `/v1/groups/{group}`. With `root` it is below `/`,
   * and with `both` below all three.
   */
  readonly scope?: "root" | "both";
  /** By method and path, such as `GET /kv/{key}`. */
  readonly operations: Readonly<Record<string, OperationDescription>>;
  readonly schemas?: Schemas;
}

/** Turns a name into a reference. */
export function schemaOf(schema: Named): Schema {
  return typeof schema === "string" ? { $ref: `#/components/schemas/${schema}` } : schema;
}

export function listOf(items: Named): Schema {
  return { type: "array", items: schemaOf(items) };
}

/** A field is optional if its name ends with `?`. */
export function objectOf(fields: Schemas): Schema {
  const properties = Object.entries(fields).map(([name, field]) => [name.replace("?", ""), schemaOf(field)] as const);
  const required = Object.keys(fields).filter((name) => !name.endsWith("?"));
  return { type: "object", properties: Object.fromEntries(properties), ...(required.length > 0 && { required }) };
}

/** Makes all of these fields optional. */
export function optional(fields: Schemas): Schemas {
  return Object.fromEntries(Object.entries(fields).map(([name, field]) => [name.replace(/\??$/, "?"), field]));
}

export const text: Schema = { type: "string" };
export const boolean: Schema = { type: "boolean" };
export const whole: Schema = { type: "integer", minimum: 0 };
export const encoding = oneOf("utf8", "base64");
export const revisions = { create_revision: whole, mod_revision: whole, version: whole };

export const terms = described(
  listOf(objectOf({ name: text, subject: text, text, at: whole })),
  "The fields, parameters, headers and routes that the text names, for a tool that has its own words for them. Each `text` " +
    "begins at `at`, in UTF-16 code units. The names may change between releases.",
);

export function described(schema: Schema, description: string): Schema {
  return { ...schema, description };
}

export const textThat = (description: string, more?: Schema): Schema => described({ ...text, ...more }, description);
export const flag = (description: string): Schema => described(boolean, description);

export function oneOf(...values: readonly string[]): Schema {
  return { enum: values };
}

export function either(...schemas: readonly Named[]): Schema {
  return { anyOf: schemas.map(schemaOf) };
}

export function nullable(schema: Named): Schema {
  return either(schema, { type: "null" });
}

export function json(schema: Named, example?: unknown): ContentDescription {
  return { "application/json": { schema: schemaOf(schema), example } };
}

export const jsonData = (schema: Named, example?: unknown): Body => ({
  required: true,
  content: json(schema, example),
});

export const answer = (description: string, schema: Named): Answer => ({ description, content: json(schema) });
export const ok = (description: string, schema: Named): Answers => ({ 200: answer(description, schema) });

export const binaryBody = { required: false, content: { "*/*": { schema: { type: "string", format: "binary" } } } };
export const events = { description: "Server-sent events.", content: { "text/event-stream": { schema: text } } };
export const lastEventId = textThat("The same as the header `Last-Event-ID`, for pages that cannot set it.");

const duration = { type: "string", pattern: "^\\d+(ms|s|m)$" } as const;

const timeout = described(
  duration,
  "Time limit of the request, from `1ms` to `60s`. Default: `10s`. The upload and the lookup of the token do " +
    "not count. The transfer from the node does, so raise it for results of several megabytes.",
);

/** All query parameters of an operation. */
export function queryOf({ query }: OperationDescription): ParameterSchemas {
  return query === null ? {} : { timeout, ...query };
}

export const consistencyParameter = {
  consistency: described(
    oneOf("linearizable", "stale"),
    "Default: `linearizable`. `stale` returns the state of one node, which may be behind.",
  ),
};

export const readDescriptions = {
  ...consistencyParameter,
  max_staleness: described(duration, "The maximum age of the state. Implies `stale`. At most 24 hours."),
  node: textThat("The node that serves the request."),
  min_index: described(whole, "The `X-Raft-Index` of an earlier response. The result is at least as new."),
};

/**
 * The headers of a request that has an idempotency key, but can't belong to a session. `Idempotency-Session` is still
 * listed, because clients that were generated from an earlier document name that header.
 */
export const keyHeader = {
  "Idempotency-Key": textThat(
    "The request takes effect at most once under this key, even if it is retried. A retry gets the first " +
      "result even after its `expires_at`: only the token's rights and rate are checked again. Reusing the key " +
      "for another request gets 409, where the IETF draft has 422. If the first request changed nothing, a retry " +
      "is a new attempt. Keys in sequence, such as `job-1` and `job-2`, share a row and so cost less. With a " +
      "created token or a JWT, that needs 24 lowercase hex digits, `.run-` and the number. The lines of its batch " +
      "share rows if the key has `.lines-` instead.",
  ),
  "X-Raft-Retry-Ms": textThat(
    "In a retry: milliseconds since the first attempt. A group created after that attempt refuses the retry.",
  ),
  "Idempotency-Session": textThat("Not supported here: a request with this header is refused."),
};
export const idempotencyHeaders = {
  ...keyHeader,
  "Idempotency-Session": textThat("The session of the idempotency key."),
};

/** Errors of writes that need space. */
export const capacityErrors = ["store_full", "quota_exceeded"] as const;

export const numberErrors = ["not_a_number", "number_overflow", "number_below_min", "number_above_max"] as const;
