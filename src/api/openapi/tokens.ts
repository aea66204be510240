/** Describes `/v1/tokens` and `/v1/token` for the OpenAPI document. */

import {
  either,
  json,
  listOf,
  nothing,
  objectOf,
  oneOf,
  type ResourceDescription,
  type Schema,
  schemaOf,
  text,
  textThat,
  timeParameters,
  truth,
  whole,
} from "./schema.ts";

const limit: Schema = either(whole, nothing);
const moment: Schema = either({ type: "string", format: "date-time" }, nothing);
const quotas = { keys: limit, bytes: limit, requests_per_second: limit };
const role = oneOf("reader", "writer", "admin");
const rights = {
  name: textThat("The author of what the token writes."),
  role,
  groups: { ...listOf(text), description: 'Names of groups, or their beginnings and a "*". Default: all.' },
  prefixes: { ...listOf(text), description: "The beginnings of the keys that it may use. Default: all keys." },
  expires_at: moment,
  quotas: objectOf(quotas),
};
const occasional = {
  created_by: textThat("The admin that created it, unless that was `API_TOKEN`."),
  deleted_groups: { ...listOf(text), description: "Groups that it could use until they were deleted." },
  warning: textThat("After a change: rights that are seldom what was meant."),
  unreached: { ...listOf(text), description: "After `disconnect`: nodes and groups that may still have connections." },
};
const shown = { id: text, ...rights, created_at: text, ...occasional };
const changeParameters = {
  ...timeParameters,
  disconnect: { description: "Also ends the token's open connections.", schema: truth },
};
const wanted = {
  ...rights,
  prefixes: either(rights.prefixes, oneOf("all")),
  ttl: textThat("In place of `expires_at`: `30d`."),
  quotas: objectOf(quotas, Object.keys(quotas)),
};

const user = objectOf({
  group: text,
  name: text,
  roles: listOf(text),
  enabled: truth,
  created_by: either(text, nothing),
});

const schemas: Readonly<Record<string, Schema>> = {
  Token: objectOf(shown, Object.keys(occasional)),
  NewToken: {
    ...objectOf({ token: text, ...shown }, Object.keys(occasional)),
    description: "`token` is what clients send. It is not stored, and never shown again.",
  },
};

const body = (optional: readonly string[]): { required: boolean; content: ReturnType<typeof json> } => {
  const example = { name: "team-a", role: "writer", prefixes: ["team-a/"], quotas: { keys: 10_000 } };
  return { required: true, content: json(objectOf(wanted, optional), example) };
};

export const tokensDescription: ResourceDescription = {
  name: "tokens",
  description: "Who may use the API, for which groups and keys. All but `/v1/token` need an admin of all groups.",
  place: "root",
  schemas,
  paths: {
    "/v1/token": {
      get: {
        id: "whoAmI",
        summary: "Shows what the sender of the request may do.",
        answers: { 200: { description: "`id` is null for `API_TOKEN`.", content: json({ type: "object" }) } },
        errors: [],
      },
    },
    "/v1/tokens": {
      get: {
        id: "listTokens",
        summary: "Lists tokens, without their secrets.",
        query: {
          ...timeParameters,
          limit: { description: "The most tokens of a page. Default: 100.", schema: whole },
          cursor: { description: "The `cursor` of the page before." },
        },
        answers: {
          200: {
            description: "A page.",
            content: json(objectOf({ tokens: listOf(schemaOf("Token")), cursor: either(text, nothing) })),
          },
        },
        errors: ["invalid_parameter"],
      },
      post: {
        id: "createToken",
        summary: "Creates a token.",
        query: timeParameters,
        body: body(["groups", "prefixes", "ttl", "expires_at", "quotas"]),
        answers: { 201: { description: "The token.", content: json(schemaOf("NewToken")) } },
        errors: ["invalid_parameter", "invalid_body"],
      },
    },
    "/v1/tokens/{token}": {
      get: {
        id: "showToken",
        summary: "Shows a token, without its secret.",
        query: timeParameters,
        answers: { 200: { description: "The token.", content: json(schemaOf("Token")) } },
        errors: ["invalid_parameter", "not_found"],
      },
      patch: {
        id: "changeToken",
        summary: "Changes what a token may do. What the body leaves out stays as it is.",
        query: changeParameters,
        body: body(Object.keys(wanted)),
        answers: { 200: { description: "The token.", content: json(schemaOf("Token")) } },
        errors: ["invalid_parameter", "invalid_body", "not_found"],
      },
      delete: {
        id: "deleteToken",
        summary: "Revokes a token.",
        query: changeParameters,
        answers: { 200: { description: "It is deleted.", content: json({ type: "object" }) } },
        errors: ["invalid_parameter", "not_found"],
      },
    },
    "/v1/users": {
      get: {
        id: "listUsers",
        summary: "Lists the users of etcd's API in all groups.",
        query: { ...timeParameters, cursor: { description: "The `cursor` of the page before." } },
        answers: {
          200: {
            description: "A page.",
            content: json(objectOf({ users: listOf(user), cursor: either(text, nothing) })),
          },
        },
        errors: ["invalid_parameter"],
      },
    },
    "/v1/tokens/{token}/rotate": {
      post: {
        id: "rotateToken",
        summary: "Gives a token another secret. The earlier ones work until the overlap is over.",
        query: changeParameters,
        body: { required: false, content: json(objectOf({ overlap: text }, ["overlap"]), { overlap: "1h" }) },
        answers: { 200: { description: "The token.", content: json(schemaOf("NewToken")) } },
        errors: ["invalid_parameter", "invalid_body", "not_found"],
      },
    },
  },
};

export const usageDescription: ResourceDescription = {
  name: "usage",
  description: "How much of a group a caller uses.",
  place: "group",
  paths: {
    "/usage": {
      get: {
        id: "showUsage",
        summary: "Counts the keys that the caller may use, whoever wrote them.",
        query: { ...timeParameters, token: { description: "The id of another token, for an admin of all groups." } },
        answers: {
          200: {
            description: "`bytes` are those of keys and values.",
            content: json(
              objectOf({ group: text, keys: whole, bytes: whole, quotas: objectOf(quotas), revision: whole }),
            ),
          },
        },
        errors: [],
      },
    },
  },
};
