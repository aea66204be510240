/**
 * Builds the OpenAPI document from the descriptions of the resources.
 *
 * Each description has only what is particular to its resources. This module adds what they have in common: servers,
 * path parameters, response headers, and the errors that follow from an operation's inputs.
 */

import { backupDescription, tokensDescription, usageDescription } from "../../store/http/openapi/administration.ts";
import {
  clusterDescription,
  membersDescription,
  deploymentDescription,
  probesDescription,
  workerDescription,
} from "./cluster.ts";
import {
  electionsDescription,
  leasesDescription,
  limitsDescription,
  locksDescription,
} from "../../store/http/openapi/coordination.ts";
import { diagnosisDescription } from "../../store/http/openapi/diagnosis.ts";
import { groupsDescription } from "../../store/http/openapi/groups.ts";
import { copyDescription, kvDescription, watchDescription } from "../../store/http/openapi/kv.ts";
import {
  answer,
  described,
  objectOf,
  type OperationDescription,
  type ParameterSchemas,
  queryOf,
  type ResourceDescription,
  terms,
  text,
  boolean,
} from "../../store/http/openapi/schema.ts";
import { streamDescription, txnDescription } from "../../store/http/openapi/txn.ts";
import { type ErrorCode, statusOfCode } from "../../group/base/errors.ts";
import { objectsDescription } from "./objects.ts";
import { callDescription } from "./call.ts";
import { tablesDescription } from "./tables.ts";
import { workDescription } from "./work.ts";

/** Each description is a function, so that an isolate compiles and builds it only for a request of the document. */
const describers = [
  kvDescription,
  copyDescription,
  txnDescription,
  streamDescription,
  watchDescription,
  backupDescription,
  leasesDescription,
  locksDescription,
  electionsDescription,
  limitsDescription,
  clusterDescription,
  membersDescription,
  diagnosisDescription,
  groupsDescription,
  objectsDescription,
  callDescription,
  tablesDescription,
  workDescription,
  deploymentDescription,
  probesDescription,
  workerDescription,
  tokensDescription,
  usageDescription,
];

/** `rootErrors` can occur on any path, and `groupErrors` on the paths of a group. */
const rootErrors = ["unauthorized", "no_token_configured", "forbidden", "quota_exceeded", "internal"] as const;
const groupErrors: readonly ErrorCode[] = [
  ...(["invalid_group", "invalid_parameter", "group_deleted", "group_not_found", "overloaded"] as const),
  ...(["no_leader", "timeout", "unavailable", "misconfigured"] as const),
];

/** The errors that an operation has because of its body, a variable of its path, a parameter or a header. */
const inputErrors: Readonly<Record<string, readonly ErrorCode[]>> = {
  body: ["invalid_body", "too_large", "unsupported_encoding"],
  "{group}": ["invalid_group"],
  "{key}": ["invalid_key"],
  "{name}": ["invalid_name"],
  "{lease}": ["lease_not_found"],
  "{session}": ["not_found"],
  "{token}": ["not_found"],
  timeout: ["invalid_parameter"],
  min_index: ["invalid_header", "future_index", "bookmark_lost"],
  "If-Match": ["precondition_failed"],
  "Idempotency-Key": ["idempotency_key_reused", "result_forgotten", "too_many_keys"],
  "Idempotency-Session": ["session_expired"],
};

const errorSchema = objectOf({
  error: described(
    objectOf({ code: text, message: text, ambiguous: boolean, "terms?": terms }),
    "A code for programs, a message for people, and whether a write may still take effect.",
  ),
});

/** The position of the node that served the request. */
const positionHeaders: Readonly<Record<string, string>> = {
  "X-Raft-Term": "The term of the node that served the request.",
  "X-Raft-Index": "The log index of a write, or of the state that a read saw.",
  "X-Raft-Leader": "The leader, if the node knows one.",
  "X-Raft-Served-By":
    "The node that served the request. If it is missing, the other headers are the Worker's latest information.",
  "X-Raft-Bookmark": "An opaque position in the group's history. Send it with later reads to see at least this state.",
};

const pathParameters: Readonly<Record<string, string>> = {
  class: "The name of the binding of a replicated class.",
  id: "A node's id.",
  token: "The id of a token.",
  session: "The id of a session.",
  lease: "A lease's id.",
  name: "1 to 256 bytes of UTF-8, percent-encoded, with a slash as %2F. Neither `.` nor `..`.",
  key:
    "Any bytes, percent-encoded. Slashes may stay plain. Clients resolve the segments `.` and `..`, so encode " +
    "the slashes beside them: `a%2F..`. Only `/get` and `/txn` reach the keys `.` and `..` themselves.",
};

const info = {
  title: "durable-raft",
  version: "1",
  description:
    "A strongly consistent key-value store on Durable Objects. docs/build/http.md teaches the API. Unknown " +
    "or repeated parameters and fields are refused. Integers that may exceed 2^53 are strings. JSON " +
    "bodies are UTF-8, and may be compressed with gzip or deflate. " +
    "Limits apply to the decompressed size. Base64 may use either alphabet, with or without padding. Numbers " +
    "may be written as `5.0`, `1e3` or strings, and durations as `1.5m` or `PT1M30S`. Reads ignore the " +
    "parameter `_`. An operation that describes no body refuses one with `invalid_body`, unless it is `{}`, " +
    '`null` or `""`. A path with `//` is refused: write `%2F/` in a key.',
  license: { name: "MIT", identifier: "MIT" },
};

export function describeOperations(): readonly Described[] {
  return describers
    .map((describe) => describe())
    .flatMap((resource) =>
      Object.entries(resource.operations).map(([route, operation]) => {
        const [method = "", path = ""] = route.split(" ");
        return { ...operation, method, path, resource };
      }),
    );
}

interface Described extends OperationDescription {
  readonly method: string;
  readonly path: string;
  readonly resource: ResourceDescription;
}

const rootServer = { url: "/", description: "The group `default`, or no group." };
const groupServers = [
  { url: "/v1", description: "The group `default`." },
  { url: "/v1/groups/{group}", variables: { group: { default: "default" } }, description: "A named group." },
];

/** The servers of paths that are not only below a group. */
const serversOf = { root: [rootServer], both: [rootServer, ...groupServers] } as const;

function below(base: string, servers: readonly { readonly url: string }[]): readonly object[] {
  return servers.map((server) => ({ ...server, url: base + server.url }));
}

/** Fields that are undefined are missing in its JSON. `base` is the path at which the API is mounted. */
export function describeApi(base: string): object {
  const operations = describeOperations();
  const resources = [...new Set(operations.map(({ resource }) => resource))];
  return {
    openapi: "3.1.0",
    info,
    servers: below(base, groupServers),
    security: [{ token: [] }],
    tags: resources.map(({ name, description }) => ({ name, description })),
    paths: mapValues(
      Object.groupBy(operations, ({ path }) => path),
      (all, path) => pathOf(all, path, base),
    ),
    components: {
      securitySchemes: { token: { type: "http", scheme: "bearer" } },
      headers: mapValues(positionHeaders, (description) => ({ description, schema: text })),
      schemas: Object.assign({ Error: errorSchema }, ...resources.map(({ schemas }) => schemas ?? {})) as object,
    },
  };
}

function pathOf(all: readonly Described[] = [], path: string, base: string): object {
  const scope = all[0]?.resource.scope;
  const parameters = Array.from(path.matchAll(/\{(\w+)\}/g), ([, name = ""]) => {
    return { name, in: "path", required: true, description: pathParameters[name], schema: text };
  });
  const methods = all.map((one) => [one.method.toLowerCase(), operationOf(one)] as const);
  return { servers: scope && below(base, serversOf[scope]), parameters, ...Object.fromEntries(methods) };
}

function operationOf(operation: Described): object {
  const { id, summary, description, headers, body, answers, resource } = operation;
  const references = mapValues(positionHeaders, (_, name) => ({ $ref: `#/components/headers/${name}` }));
  return {
    operationId: id,
    summary,
    description,
    tags: [resource.name],
    parameters: [...parametersOf("query", queryOf(operation)), ...parametersOf("header", headers)],
    requestBody: body,
    responses: { ...mapValues(answers, (one) => ({ ...one, headers: references })), ...errorsOf(operation) },
  };
}

function parametersOf(location: "query" | "header", descriptions: ParameterSchemas = {}): readonly object[] {
  return Object.entries(descriptions).map(([name, { description, required = false, ...schema }]) => {
    return { name, in: location, description, required, schema };
  });
}

/** One response per status, with all its codes. */
function errorsOf(operation: Described): object {
  const { method, path, body, errors = [], resource } = operation;
  const headers = operation.hasLineErrors === true ? {} : operation.headers;
  const inputs = [...path.split("/"), ...Object.keys({ ...queryOf(operation), ...headers, ...(body && { body }) })];
  const codes = new Set<ErrorCode>([
    ...rootErrors,
    ...(resource.scope === "root" ? [] : groupErrors),
    // Requests that change data refuse unsupported conditions, and a body that they don't read.
    ...(method === "GET" ? [] : (["invalid_header", "invalid_body", "too_large"] as const)),
    ...inputs.flatMap((input) => inputErrors[input] ?? []),
    ...errors,
  ]);
  return mapValues(Object.groupBy(codes, statusOfCode), (found = []) => answer(`\`${found.join("`, `")}\``, "Error"));
}

function mapValues<Value>(record: Readonly<Record<string, Value>>, convert: (value: Value, name: string) => object) {
  return Object.fromEntries(Object.entries(record).map(([name, value]) => [name, convert(value, name)]));
}
