/** Reads the history of a key, and reverts the key to an earlier revision. */

import { NestedCalls } from "./nested-calls.ts";
import type { Api } from "../transport/api.ts";
import { checkArguments, checked, conditionOptions, readOptions, writeOptions } from "../base/arguments.ts";
import { percent } from "../base/bytes.ts";
import { RaftError } from "../base/errors.ts";
import { type CallOptions, jsonWith } from "../transport/http.ts";
import { entryOf, type JsonObject, resultOf } from "../base/json.ts";
import type {
  Bytes,
  ClientEntry,
  Conditions,
  HistoryOptions,
  HistoryResult,
  KeyRevision,
  PutResult,
  WriteOptions,
} from "../base/types.ts";
import { comparesOf } from "./writing.ts";

interface PageJson {
  readonly items: readonly JsonObject[];
  readonly cursor: string | null;
  readonly revision: number;
}

export async function readHistory(
  api: Api,
  key: Bytes,
  options: HistoryOptions & CallOptions,
): Promise<HistoryResult<ClientEntry>> {
  const { limit, cursor, values, ...read } = checked(options, ["limit", "cursor", "values", ...readOptions]);
  const query = {
    history: true,
    limit,
    cursor: encodeURIComponent(cursor ?? ""),
    values,
  };
  return await api.read({ method: "GET", path: pathOf(key), query }, read, (text) => {
    const page = jsonWith<PageJson>(text, "cursor", "revision");
    return { revisions: page.items.map(revisionOf), cursor: page.cursor, revision: page.revision };
  });
}

function revisionOf(json: JsonObject): KeyRevision<ClientEntry> {
  const { type, updated_at: updatedAt, updated_by: updatedBy = null } = json;
  return {
    type: type === "delete" ? "delete" : "put",
    entry: entryOf(json),
    updatedAt: new Date(String(updatedAt)),
    updatedBy: updatedBy as string | null,
  };
}

interface PutJson {
  readonly revision: number;
  readonly mod_revision: number;
  readonly version: number;
}

export async function revert(
  api: Api,
  key: Bytes,
  revision: number,
  given: WriteOptions & Conditions & CallOptions,
): Promise<PutResult<ClientEntry>> {
  const known = [...conditionOptions, ...writeOptions];
  const { ifRevision, ifAbsent, ifPresent, ...options } = checked(given, known);
  // Throws for conditions that exclude each other.
  comparesOf(key, { ifRevision, ifAbsent, ifPresent });
  const mustBeAbsent = ifAbsent === true || ["0", "null"].includes(String(ifRevision));
  const headers = {
    ...(ifRevision !== undefined && !mustBeAbsent && { "if-match": `"${ifRevision}"` }),
    ...(ifPresent === true && { "if-match": "*" }),
    ...(mustBeAbsent && { "if-none-match": "*" }),
  };
  const wanted = { method: "POST", path: pathOf(key), query: { revert: `${revision}` }, headers } as const;
  NestedCalls.refuseWrite(api.server);
  return await api.write(wanted, options, (text) => {
    const json = jsonWith<PutJson>(text, "revision", "mod_revision");
    const { kind: _, ...result } = resultOf({ put: { ...json, created: json.version === 1 } });
    return { revision: json.revision, ...result } as PutResult<ClientEntry>;
  });
}

function pathOf(key: Bytes): string {
  checkArguments({ key });
  const name = percent(key);
  // A URL would resolve these to another path.
  if (/^(\.|%2e){0,2}$/.test(name)) {
    throw new RaftError("invalid_key", "For this call, a key must not be empty, . or ..");
  }
  return `/kv/${name}`;
}
