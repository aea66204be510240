/** The rows of the first table in docs/reference/classes.md, by their first cells. */

// The stubs are `Loose`.
// oxlint-disable typescript/no-unsafe-call, typescript/no-unsafe-member-access, typescript/no-unsafe-return

import type { Caller } from "./caller-stories.ts";

const of = (type: string, names: string): string[] => names.split(" ").map((name) => `${type}.${name}`);

interface Refusal {
  /** Both the error and the row have these words. */
  readonly remedy: string;
  /** By the name of a member of the platform's types, or by a description. */
  readonly attempts: Readonly<Record<string, (caller: Caller) => unknown>>;
}

export const refusals: Readonly<Record<string, Refusal>> = {
  "`ctx.facets`, which sub-agents use": {
    remedy: "separate objects",
    attempts: { "DurableObjectState.facets": ({ get }) => get().use("facets.delete", "a") },
  },
  "the three methods for bookmarks": {
    remedy: "$admin",
    attempts: {
      "DurableObjectStorage.getCurrentBookmark": ({ get }) => get().use("storage.getCurrentBookmark"),
      "DurableObjectStorage.getBookmarkForTime": ({ get }) => get().use("storage.getBookmarkForTime", 1),
      "DurableObjectStorage.onNextSessionRestoreBookmark": ({ get }) =>
        get().use("storage.onNextSessionRestoreBookmark", "a"),
    },
  },
  "a `jurisdiction` other than the Worker's": {
    remedy: "RAFT_JURISDICTION",
    attempts: {
      "DurableObjectNamespace.jurisdiction": ({ namespace }) => namespace.jurisdiction("eu"),
      "DurableObjectNamespaceNewUniqueIdOptions.jurisdiction": ({ namespace }) =>
        namespace.newUniqueId({ jurisdiction: "eu" }),
    },
  },
  "`stub.connect()`, for TCP or as your method": {
    remedy: "WebSocket",
    attempts: {
      "DurableObjectStub.connect": ({ get }) => get().connect("desk.invalid:1").opened,
      "hooks.connect": ({ get }) => get().connect("desk.invalid:1").opened,
    },
  },
  "a class with `[onHibernate]`": {
    remedy: "in its call or in an alarm",
    attempts: { "hooks.onHibernate": ({ namespace }) => namespace.getByName("hibernating").count() },
  },
  "a getter that a caller uses": {
    remedy: "Make it a method",
    attempts: {
      "a getter": ({ get }) => get().settings,
      "a field of a getter": ({ get }) => get().settings.limit,
      "a getter of a returned target": async ({ get }) => await (await get().target()).count,
    },
  },
  "a binding or plain stub as argument, a received stub as result": {
    remedy: "plain data",
    attempts: {
      "a borrowed function as a result": ({ get }) => get().echo(String),
      "a borrowed stub as a result": ({ get }) => get().echo(get()),
      "a call's promise": ({ get }) => get().echo(get().count()),
    },
  },
  "`dup()` of a function or `RpcTarget` that is an argument": {
    remedy: "Keep the call open",
    attempts: { "a kept callback": ({ get }) => get().subscribe(String) },
  },
  "`new RpcStub()`, once the class calls or passes it": {
    remedy: "target or function itself",
    attempts: { "a stub that the class has made": ({ get }) => get().ownStub() },
  },
  "a `WritableStream` as an argument of a callback": {
    remedy: "takes the chunks",
    attempts: { "a sink for a callback": ({ get }) => get().offerSink(String) },
  },
  "a `WritableStream` as argument or result of a method": {
    remedy: "plain data",
    attempts: {
      "a sink as an argument": ({ get }) => get().echo(new WritableStream()),
      "a sink as a result": ({ get }) => get().sink(),
    },
  },
  "a `Blob` or `Headers` as a stored value": {
    remedy: "text or bytes",
    attempts: {
      "a stored blob": ({ get }) => get().use("storage.put", "a", new Blob(["a"])),
      "stored headers": ({ get }) => get().use("storage.kv.put", "a", new Headers()),
    },
  },
  "a body above 1 MiB in a request or an argument": {
    remedy: "in parts",
    attempts: {
      "a long argument": ({ get }) => get().echo(new Blob([new Uint8Array(2 ** 20 + 1)])),
      "a long stream": ({ get }) => get().echo(new Blob([new Uint8Array(2 ** 20 + 1)]).stream()),
      "a long request": ({ get }) => get().fetch("http://desk/", { method: "PUT", body: new Uint8Array(2 ** 20 + 1) }),
    },
  },
  "a transaction that awaits a service, timer or stream": {
    remedy: "transaction",
    attempts: { "a wait in a transaction": ({ get }) => get().waitInTransaction() },
  },
  "with foreign keys off, an insert before its parent table exists": {
    remedy: "a table before those that refer to it",
    attempts: {
      "a child before its parent, in a transaction": ({ get }) => get().loadChildFirst(),
      "a child before its parent": ({ get }) =>
        get().use(
          "storage.sql.exec",
          "PRAGMA foreign_keys = OFF; CREATE TABLE books (author REFERENCES authors); INSERT INTO books VALUES (1)",
        ),
    },
  },
  "with foreign keys off, dropping two parents before their child": {
    remedy: "drop a table before those that it refers to",
    attempts: {
      "a reset that begins with the parents": ({ get }) =>
        get().use(
          "storage.sql.exec",
          `PRAGMA foreign_keys = OFF; CREATE TABLE teams (id PRIMARY KEY); CREATE TABLE users (id PRIMARY KEY);
          CREATE TABLE seats (team REFERENCES teams ON DELETE CASCADE, user REFERENCES users ON DELETE CASCADE);
          DROP TABLE teams; DROP TABLE users; DROP TABLE seats`,
        ),
    },
  },
  "pragmas such as `case_sensitive_like`, `ignore_check_constraints`": {
    remedy: "the rule into the statement",
    attempts: {
      "a pragma for LIKE": ({ get }) => get().use("storage.sql.exec", "PRAGMA case_sensitive_like = ON"),
      "a pragma for checks": ({ get }) => get().use("storage.sql.exec", "PRAGMA ignore_check_constraints = ON"),
    },
  },
  "`fts5vocab`, R\\*Tree and contentless FTS5 tables": {
    remedy: "ordinary tables",
    attempts: {
      "a vocabulary": ({ get }) =>
        get().use("storage.sql.exec", "CREATE VIRTUAL TABLE words USING fts5vocab(texts, row)"),
    },
  },
  "a reserved table name, such as `raft_log` or `_cf_notes`": {
    remedy: "another name",
    attempts: {
      "a table of the node": ({ get }) => get().use("storage.sql.exec", "CREATE TABLE raft_log (a)"),
      "a table of the platform": ({ get }) => get().use("storage.sql.exec", "CREATE TABLE _cf_notes (a)"),
    },
  },
  "a cursor that is kept for a later call": {
    remedy: "toArray()",
    attempts: {
      "a kept cursor": ({ get }) =>
        get()
          .nextRow()
          .then(() => get().nextRow()),
    },
  },
};

/** The members of each row that differs without an error. */
export const harmless: Readonly<Record<string, readonly string[]>> = {
  "`locationHint`, `routingMode`, `retry`, `retryable()`": [
    "hooks.retryable",
    ...of("DurableObjectNamespaceGetDurableObjectOptions", "locationHint routingMode retry"),
    ...of("DurableObjectRetryOptions", "maxRetries timeoutMs"),
  ],
  "`allowConcurrency`, `allowUnconfirmed`, `noCache`": of(
    "DurableObjectPutOptions",
    "allowConcurrency allowUnconfirmed noCache",
  ),
  "`setHibernatableWebSocketEventTimeout`": ["DurableObjectState.setHibernatableWebSocketEventTimeout"],
  "`ctx.container`": ["DurableObjectState.container"],
  "`sql.databaseSize`": ["SqlStorage.databaseSize"],
  "`rowsRead`, `total_changes()`": ["SqlStorageCursor.rowsRead"],
  "`last_insert_rowid()`, `changes()`": [],
  "invalid arguments for the storage": [],
  "`setAlarm()` without a handler": ["DurableObjectStorage.setAlarm"],
  'a returned `Response` with `encodeBody: "manual"`': [],
  "a stub that another object or Worker has received": [],
  "`stub.adder()(1)`, for a returned function": [],
  "a pipelined call of `pipe`, `getReader`, `throw` or `subscribe`": [],
  "`stub.add` as a value, such as a callback": [],
  "a getter of the object or of a returned stub, through Cap'n Web": [],
  "the order of calls between a stub and its returned targets": [],
  "a typed array over a part of a buffer": [],
  "a thrown value that is not an object": [],
  "the text of an error": [],
  "`ANALYZE`, `PRAGMA optimize`": [],
  "`sqlite_schema`, `PRAGMA table_list`": [],
  "an idle instance": [],
  "`ctx.id.name` above 1,024 bytes": [],
  "a deep comparison of two stubs": [],
  "`stub.dup()` without arguments": [],
};

export const attempts = Object.fromEntries(Object.values(refusals).flatMap((row) => Object.entries(row.attempts)));
