/** `POST /copy` and `POST /move`: give keys another name, with all that belongs to them. */

import { Hono } from "hono";
import { equalBytes } from "../../bytes/compare.ts";
import type { ClusterClient } from "../../cluster/cluster-client.ts";
import { copyPage } from "../../cluster/copy/copy-page.ts";
import { type Copy, existingChoices } from "../../cluster/copy/request.ts";
import { tallyOf } from "../../cluster/copy/transaction.ts";
import { StoreClient } from "../../cluster/store/store.ts";
import { maxKeyBytes } from "../../kv/limits.ts";
import { decodeCursor, encodeCursor } from "../cursor.ts";
import { type ApiContext, type ApiEnvironment, groupRequest } from "../group-request.ts";
import { idempotencyOf } from "../idempotency.ts";
import { Fields, readJsonBody } from "../body/json-fields.ts";
import { onlyMethods } from "../method.ts";
import { jsonResponse } from "../respond.ts";

const moveFields = ["key", "prefix", "to", "key_encoding", "existing", "cursor"] as const;

export function copyRoutes(cluster: ClusterClient): Hono<ApiEnvironment> {
  const routes = new Hono<ApiEnvironment>();
  routes.post("/copy", (c) => copyKeys(cluster, c, false));
  routes.all("/copy", onlyMethods("POST"));
  routes.post("/move", (c) => copyKeys(cluster, c, true));
  routes.all("/move", onlyMethods("POST"));
  return routes;
}

async function copyKeys(cluster: ClusterClient, c: ApiContext, moves: boolean): Promise<Response> {
  const { request, headers, target } = groupRequest(c);
  const idempotencyKey = idempotencyOf(headers);
  const copy = readCopy(await readJsonBody(request), moves);
  const { txn, revision, position } = await copyPage(new StoreClient(cluster, target), copy, idempotencyKey);
  const { copied, skipped, expired, next } = tallyOf(txn);
  const cursor = next === null ? null : encodeCursor(next);
  return jsonResponse(200, { keys: copied, skipped, expired, cursor, revision }, position);
}

/** The binding reads its arguments with it, too. */
export function readCopy(body: unknown, moves: boolean): Copy {
  const fields: Fields = new Fields(body, "", moves ? moveFields : [...moveFields, "revision"]);
  const isPrefix = fields.has("prefix");
  if (isPrefix === fields.has("key")) fields.refuseAll("must have either key or prefix");
  const [from, to] = [readName(fields, isPrefix ? "prefix" : "key"), readName(fields, "to")];
  const revision = fields.number("revision");
  if (fields.has("revision") && revision === 0) fields.refuse("revision", "must be a positive integer");
  if (revision === 0 && equalBytes(isPrefix ? to.subarray(0, from.length) : to, from)) {
    const rule = isPrefix ? "must not begin with prefix" : "must differ from key";
    fields.refuse("to", moves ? rule : `${rule}, unless revision is given`);
  }
  const existing = fields.choice("existing", existingChoices) ?? "refuse";
  return { from, to, isPrefix, moves, revision, existing, after: readCursor(fields, isPrefix ? from : null) };
}

/** Refuses an empty name, which may come from a variable that was never set. */
function readName(fields: Fields, name: string): Uint8Array {
  const bytes = fields.bytes(name, "key_encoding") ?? fields.refuse(name, "is required");
  if (bytes.length >= 1 && bytes.length <= maxKeyBytes) return bytes;
  return fields.refuse(name, `must be 1 to ${maxKeyBytes} bytes long`);
}

function readCursor(fields: Fields, prefix: Uint8Array | null): Uint8Array | null {
  const text = fields.text("cursor") ?? "";
  if (text === "") return null;
  const key = decodeCursor(text);
  if (prefix !== null && key !== undefined && equalBytes(key.subarray(0, prefix.length), prefix)) return key;
  return fields.refuse("cursor", "must come from an earlier page of this prefix");
}
