/** `POST /kv/{key}?revert=REVISION`: puts back the value that a key had. */

import type { ClusterClient } from "../../cluster/cluster-client.ts";
import { revertKeyTo, revertResult } from "../../cluster/store/revert.ts";
import { StoreClient } from "../../cluster/store/store.ts";
import { refuseBody } from "../body/body.ts";
import { writeCompares } from "../conditions.ts";
import { type ApiContext, groupRequest } from "../group-request.ts";
import { idempotencyOf } from "../idempotency.ts";
import { keyOf, noAction } from "../key-path.ts";
import { revisionOf } from "../read.ts";
import { preconditionFailed, putResponse } from "./kv-write.ts";

export async function revertKey(cluster: ClusterClient, c: ApiContext): Promise<Response> {
  const request = groupRequest(c, ["revert"]);
  if (!request.parameters.has("revert")) throw noAction();
  const key = keyOf(request.rest);
  const { headers, target } = request;
  const revision = revisionOf(request.parameters, "revert");
  const compares = writeCompares(headers, key);
  const idempotencyKey = idempotencyOf(headers);
  await refuseBody(request.request, "A revert takes no body: the value comes from the history.");
  const written = await revertKeyTo(new StoreClient(cluster, target), { key, revision, compares, idempotencyKey });
  if (!written.txn.succeeded) throw preconditionFailed(written.txn.results[0], written);
  return putResponse(request, key, { ...written, result: revertResult(written.txn) });
}
