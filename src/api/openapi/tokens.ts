/** Describes `/v1/tokens` and `/v1/token` for the OpenAPI document. */

import {
  answer,
  described,
  either,
  flag,
  jsonData,
  listOf,
  nullable,
  objectOf,
  ok,
  oneOf,
  optional,
  type ResourceDescription,
  text,
  textThat,
  truth,
  whole,
} from "./schema.ts";

const limit = nullable(whole);
const moment = nullable({ type: "string", format: "date-time" });
const quotas = { keys: limit, bytes: limit, requests_per_second: limit };
const identity = { name: textThat("The author of what the token writes."), role: oneOf("reader", "writer", "admin") };
const rights = {
  groups: described(listOf(text), 'Names of groups, or their beginnings and a "*". Default: all.'),
  prefixes: described(listOf(text), "The beginnings of the keys that it may use. Default: all keys."),
  expires_at: moment,
  quotas: objectOf(quotas),
};
const occasional = {
  created_by: textThat("The admin that created it, unless that was `API_TOKEN`."),
  deleted_groups: described(listOf(text), "Groups that it could use until they were deleted."),
  warning: textThat("After a change: rights that are seldom what was meant."),
  unreached: described(listOf(text), "After `disconnect`: nodes and groups that may still have connections."),
};
const shown = { id: text, ...identity, ...rights, created_at: text, ...optional(occasional) };
const changeParameters = { disconnect: flag("Also ends the token's open connections.") };
const wanted = {
  ...rights,
  prefixes: either(rights.prefixes, oneOf("all")),
  ttl: textThat("In place of `expires_at`: `30d`."),
  quotas: objectOf(optional(quotas)),
};

const user = objectOf({ group: text, name: text, roles: listOf(text), enabled: truth, created_by: nullable(text) });

const schemas = {
  Token: objectOf(shown),
  NewToken: described(
    objectOf({ token: text, ...shown }),
    "`token` is what clients send. It is not stored, and never shown again.",
  ),
};

const example = { name: "team-a", role: "writer", prefixes: ["team-a/"], quotas: { keys: 10_000 } };

export const tokensDescription: ResourceDescription = {
  name: "tokens",
  description: "Who may use the API, for which groups and keys. All but `/v1/token` need an admin of all groups.",
  scope: "root",
  schemas,
  operations: {
    "GET /v1/token": {
      id: "whoAmI",
      summary: "Shows what the sender of the request may do.",
      query: null,
      answers: ok("`id` is null for `API_TOKEN`.", { type: "object" }),
    },
    "GET /v1/tokens": {
      id: "listTokens",
      summary: "Lists tokens, without their secrets.",
      query: {
        limit: described(whole, "The most tokens of a page. Default: 100."),
        cursor: textThat("The `cursor` of the page before."),
      },
      answers: ok("A page.", objectOf({ tokens: listOf("Token"), cursor: nullable(text) })),
    },
    "POST /v1/tokens": {
      id: "createToken",
      summary: "Creates a token.",
      body: jsonData(objectOf({ ...identity, ...optional(wanted) }), example),
      answers: { 201: answer("The token.", "NewToken") },
    },
    "GET /v1/tokens/{token}": {
      id: "showToken",
      summary: "Shows a token, without its secret.",
      answers: ok("The token.", "Token"),
    },
    "PATCH /v1/tokens/{token}": {
      id: "changeToken",
      summary: "Changes what a token may do. What the body leaves out stays as it is.",
      query: changeParameters,
      body: jsonData(objectOf(optional({ ...identity, ...wanted })), example),
      answers: ok("The token.", "Token"),
    },
    "DELETE /v1/tokens/{token}": {
      id: "deleteToken",
      summary: "Revokes a token.",
      query: changeParameters,
      answers: ok("It is deleted.", { type: "object" }),
    },
    "GET /v1/users": {
      id: "listUsers",
      summary: "Lists the users of etcd's API in all groups.",
      query: { cursor: textThat("The `cursor` of the page before.") },
      answers: ok("A page.", objectOf({ users: listOf(user), cursor: nullable(text) })),
    },
    "POST /v1/tokens/{token}/rotate": {
      id: "rotateToken",
      summary: "Gives a token another secret. The earlier ones work until the overlap is over.",
      query: changeParameters,
      body: { ...jsonData(objectOf({ "overlap?": text }), { overlap: "1h" }), required: false },
      answers: ok("The token.", "NewToken"),
    },
  },
};

export const usageDescription: ResourceDescription = {
  name: "usage",
  description: "How much of a group a caller uses.",
  operations: {
    "GET /usage": {
      id: "showUsage",
      summary: "Counts the keys that the caller may use, regardless of their author.",
      query: { token: textThat("The id of another token, for an admin of all groups.") },
      answers: ok(
        "`bytes` are those of keys and values.",
        objectOf({ group: text, keys: whole, bytes: whole, quotas: objectOf(quotas), revision: whole }),
      ),
    },
  },
};
