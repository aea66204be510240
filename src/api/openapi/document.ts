/** Builds the OpenAPI document from the descriptions of the resources. */

import { backupDescription } from "./backup.ts";
import { clusterDescription, groupsDescription, membersDescription } from "./cluster.ts";
import { electionsDescription, leasesDescription, locksDescription } from "./coordination.ts";
import { copyDescription, kvDescription, watchDescription } from "./kv.ts";
import { probesDescription, workerDescription } from "./probes.ts";
import {
  answer,
  objectOf,
  type OperationDescription,
  type ParameterDescriptions,
  queryOf,
  type ResourceDescription,
  type Schema,
  text,
  truth,
} from "./schema.ts";
import { tokensDescription, usageDescription } from "./tokens.ts";
import { streamDescription, txnDescription } from "./txn.ts";
import { type ErrorCode, statusOfCode } from "../../cluster/errors.ts";

export const resources: readonly ResourceDescription[] = [
  kvDescription,
  copyDescription,
  txnDescription,
  streamDescription,
  watchDescription,
  backupDescription,
  leasesDescription,
  locksDescription,
  electionsDescription,
  clusterDescription,
  membersDescription,
  groupsDescription,
  probesDescription,
  workerDescription,
  tokensDescription,
  usageDescription,
];

/** Errors of all paths. */
const rootErrors = ["unauthorized", "no_token_configured", "forbidden", "quota_exceeded", "internal"] as const;
const groupErrors: readonly ErrorCode[] = [
  ...rootErrors,
  ...(["invalid_group", "invalid_parameter", "group_deleted", "group_not_found", "overloaded"] as const),
  ...(["no_leader", "timeout", "unavailable", "misconfigured"] as const),
];

/** Requests that change data refuse unsupported conditions. */
const conditionErrors: readonly ErrorCode[] = ["invalid_header"];

const errorSchema = objectOf({
  error: {
    ...objectOf({ code: text, message: text, ambiguous: truth }),
    description: "A code for programs, a message for people, and whether a write may still take effect.",
  },
});

/** The position of the node that served the request. */
const positionHeaders: Readonly<Record<string, string>> = {
  "X-Raft-Term": "The term of the node that served the request.",
  "X-Raft-Index": "The log index of a write, or of the state that a read saw.",
  "X-Raft-Leader": "The leader, if the node knows one.",
  "X-Raft-Served-By": "The node that served the request.",
  "X-Raft-Bookmark": "An opaque position in the group's history. Send it with later reads to see at least this state.",
};

const pathParameters: Readonly<Record<string, string>> = {
  id: "A node's id.",
  token: "The id of a token.",
  session: "The id of a session.",
  lease: "A lease's id.",
  name: "1 to 256 bytes of UTF-8, percent-encoded, with a slash as %2F.",
  key: "Any bytes, percent-encoded. Slashes may stay plain.",
};

const info = {
  title: "durable-raft",
  version: "1",
  description: "A strongly consistent key-value store on Durable Objects. docs/api.md explains the API.",
  license: { name: "MIT", identifier: "MIT" },
};

const rootServer = { url: "/", description: "The group `default`, or no group." };
const groupServers = [
  { url: "/v1", description: "The group `default`." },
  { url: "/v1/groups/{group}", variables: { group: { default: "default" } }, description: "A named group." },
];

/** The servers of paths that are not only below a group. */
const serversOf = { root: [rootServer], both: [rootServer, ...groupServers] } as const;

export function describeApi(): object {
  return {
    openapi: "3.1.0",
    info,
    servers: groupServers,
    security: [{ token: [] }],
    tags: resources.map(({ name, description }) => ({ name, description })),
    paths: Object.fromEntries(resources.flatMap(pathsOf)),
    components: {
      securitySchemes: { token: { type: "http", scheme: "bearer" } },
      headers: headersOf(positionHeaders),
      schemas: Object.assign({ Error: errorSchema }, ...resources.map(({ schemas }) => schemas ?? {})) as object,
    },
  };
}

function pathsOf(resource: ResourceDescription): (readonly [string, object])[] {
  return Object.entries(resource.paths).map(([path, methods]) => {
    const operations = Object.entries(methods).map(([method, operation]) => {
      return [method, operationOf(method, operation, resource)];
    });
    const servers = resource.scope && serversOf[resource.scope];
    const common = { ...(servers !== undefined && { servers }), parameters: parametersIn(path) };
    return [path, { ...common, ...(Object.fromEntries(operations) as object) }];
  });
}

function parametersIn(path: string): readonly object[] {
  return Array.from(path.matchAll(/\{(\w+)\}/g), ([, name = ""]) => {
    const description = pathParameters[name];
    return { name, in: "path", required: true, ...(description !== undefined && { description }), schema: text };
  });
}

function operationOf(method: string, operation: OperationDescription, { name, scope }: ResourceDescription): object {
  const { id, summary, description, headers, body, answers } = operation;
  const errors = [
    ...(scope === "root" ? rootErrors : groupErrors),
    ...(method === "get" ? [] : conditionErrors),
    ...(operation.errors ?? []),
  ];
  return {
    operationId: id,
    summary,
    ...(description !== undefined && { description }),
    tags: [name],
    parameters: [...parametersOf("query", queryOf(operation)), ...parametersOf("header", headers)],
    ...(body !== undefined && { requestBody: body }),
    responses: { ...answersOf(answers), ...errorsOf(errors) },
  };
}

function parametersOf(location: "query" | "header", descriptions: ParameterDescriptions = {}): readonly object[] {
  return Object.entries(descriptions).map(([name, { description, schema = text, required = false }]) => {
    return { name, in: location, description, required, schema };
  });
}

function answersOf(answers: OperationDescription["answers"]): object {
  const headers = Object.fromEntries(
    Object.keys(positionHeaders).map((name) => [name, { $ref: `#/components/headers/${name}` }]),
  );
  return Object.fromEntries(Object.entries(answers).map(([status, one]) => [status, { ...one, headers }]));
}

/** One response per status, with all its codes. */
function errorsOf(codes: readonly ErrorCode[]): object {
  const byStatus = Map.groupBy(new Set(codes), statusOfCode);
  return Object.fromEntries(
    Array.from(byStatus, ([status, found]) => [status, answer(`\`${found.join("`, `")}\``, "Error")]),
  );
}

function headersOf(descriptions: Readonly<Record<string, string>>): Readonly<Record<string, Schema>> {
  return Object.fromEntries(
    Object.entries(descriptions).map(([name, description]) => [name, { description, schema: text }]),
  );
}
