/** `POST /txn` and `POST /compact`: single commands with a JSON body. */

import type { GroupRequest } from "../group-request.ts";
import { Fields, readJsonBody } from "../body/json-fields.ts";
import { idempotencyOf } from "../headers.ts";
import { OperationReader } from "../operations.ts";
import { txnJson } from "../operation-results.ts";
import { jsonResponse } from "../respond.ts";
import { resource } from "./resource.ts";

export const txnRoutes = [resource("/txn", { POST: transact }), resource("/compact", { POST: compact })];

/** Returns 200 even if the compares failed: see `succeeded`. */
async function transact({ request, headers, store }: GroupRequest): Promise<Response> {
  const idempotencyKey = idempotencyOf(headers);
  const body = await readJsonBody(request);
  const build = (nowMs: number) => new OperationReader(nowMs).txn(body, "");
  const { txn, revision, position } = await store.command("txn", build, { idempotencyKey });
  return jsonResponse(200, { ...txnJson(txn, build(0)), revision }, position);
}

/** The body is `{"revision": 7}`. That revision and later ones remain readable. */
async function compact({ request, headers, store }: GroupRequest): Promise<Response> {
  const idempotencyKey = idempotencyOf(headers);
  const fields = new Fields(await readJsonBody(request), "", ["revision"]);
  const compactRevision = fields.number("revision");
  if (compactRevision < 1) fields.refuse("revision", "must be a positive integer");
  const body = { kind: "compact", revision: compactRevision } as const;
  const { revision, position } = await store.command("compacted", body, { idempotencyKey });
  return jsonResponse(200, { compact_revision: compactRevision, revision }, position);
}
