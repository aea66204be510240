/** Describes `/v1/tokens` and `/v1/token` for the OpenAPI document. */

import {
  answer,
  either,
  json,
  listOf,
  nullable,
  objectOf,
  oneOf,
  optional,
  type ResourceDescription,
  type Schema,
  schemaOf,
  text,
  textThat,
  truth,
  whole,
} from "./schema.ts";

const limit: Schema = nullable(whole);
const moment: Schema = nullable({ type: "string", format: "date-time" });
const quotas = { keys: limit, bytes: limit, requests_per_second: limit };
const identity = { name: textThat("The author of what the token writes."), role: oneOf("reader", "writer", "admin") };
const rights = {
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
const shown = { id: text, ...identity, ...rights, created_at: text, ...optional(occasional) };
const changeParameters = { disconnect: { description: "Also ends the token's open connections.", schema: truth } };
const wanted = {
  ...rights,
  prefixes: either(rights.prefixes, oneOf("all")),
  ttl: textThat("In place of `expires_at`: `30d`."),
  quotas: objectOf(optional(quotas)),
};

const user = objectOf({ group: text, name: text, roles: listOf(text), enabled: truth, created_by: nullable(text) });

const schemas: Readonly<Record<string, Schema>> = {
  Token: objectOf(shown),
  NewToken: {
    ...objectOf({ token: text, ...shown }),
    description: "`token` is what clients send. It is not stored, and never shown again.",
  },
};

const example = { name: "team-a", role: "writer", prefixes: ["team-a/"], quotas: { keys: 10_000 } };

export const tokensDescription: ResourceDescription = {
  name: "tokens",
  description: "Who may use the API, for which groups and keys. All but `/v1/token` need an admin of all groups.",
  scope: "root",
  schemas,
  paths: {
    "/v1/token": {
      get: {
        id: "whoAmI",
        summary: "Shows what the sender of the request may do.",
        query: null,
        answers: { 200: answer("`id` is null for `API_TOKEN`.", { type: "object" }) },
      },
    },
    "/v1/tokens": {
      get: {
        id: "listTokens",
        summary: "Lists tokens, without their secrets.",
        query: {
          limit: { description: "The most tokens of a page. Default: 100.", schema: whole },
          cursor: { description: "The `cursor` of the page before." },
        },
        answers: { 200: answer("A page.", objectOf({ tokens: listOf(schemaOf("Token")), cursor: nullable(text) })) },
        errors: ["invalid_parameter"],
      },
      post: {
        id: "createToken",
        summary: "Creates a token.",
        body: { required: true, content: json(objectOf({ ...identity, ...optional(wanted) }), example) },
        answers: { 201: answer("The token.", "NewToken") },
        errors: ["invalid_parameter", "invalid_body"],
      },
    },
    "/v1/tokens/{token}": {
      get: {
        id: "showToken",
        summary: "Shows a token, without its secret.",
        answers: { 200: answer("The token.", "Token") },
        errors: ["invalid_parameter", "not_found"],
      },
      patch: {
        id: "changeToken",
        summary: "Changes what a token may do. What the body leaves out stays as it is.",
        query: changeParameters,
        body: { required: true, content: json(objectOf(optional({ ...identity, ...wanted })), example) },
        answers: { 200: answer("The token.", "Token") },
        errors: ["invalid_parameter", "invalid_body", "not_found"],
      },
      delete: {
        id: "deleteToken",
        summary: "Revokes a token.",
        query: changeParameters,
        answers: { 200: answer("It is deleted.", { type: "object" }) },
        errors: ["invalid_parameter", "not_found"],
      },
    },
    "/v1/users": {
      get: {
        id: "listUsers",
        summary: "Lists the users of etcd's API in all groups.",
        query: { cursor: { description: "The `cursor` of the page before." } },
        answers: { 200: answer("A page.", objectOf({ users: listOf(user), cursor: nullable(text) })) },
        errors: ["invalid_parameter"],
      },
    },
    "/v1/tokens/{token}/rotate": {
      post: {
        id: "rotateToken",
        summary: "Gives a token another secret. The earlier ones work until the overlap is over.",
        query: changeParameters,
        body: { required: false, content: json(objectOf({ "overlap?": text }), { overlap: "1h" }) },
        answers: { 200: answer("The token.", "NewToken") },
        errors: ["invalid_parameter", "invalid_body", "not_found"],
      },
    },
  },
};

export const usageDescription: ResourceDescription = {
  name: "usage",
  description: "How much of a group a caller uses.",
  paths: {
    "/usage": {
      get: {
        id: "showUsage",
        summary: "Counts the keys that the caller may use, whoever wrote them.",
        query: { token: { description: "The id of another token, for an admin of all groups." } },
        answers: {
          200: answer(
            "`bytes` are those of keys and values.",
            objectOf({ group: text, keys: whole, bytes: whole, quotas: objectOf(quotas), revision: whole }),
          ),
        },
      },
    },
  },
};
