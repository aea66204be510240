/** Routes of keys and values. */

import { groupRequest, pathKeyOf, type RouteCall } from "../group-request.ts";
import { getKey, getKeys, listKeys } from "./kv-read.ts";
import { deleteKey, deleteKeys, incrementKey, putKey, revertKey } from "./kv-write.ts";
import { describedParameters, inGroup, plainResource, resource } from "./resource.ts";

const incrementParameters = describedParameters("POST", "/kv/*/increment");

/** The wildcard also matches `/kv` itself, so that path comes first. */
export const kvRoutes = [
  resource("/kv", { GET: listKeys, DELETE: deleteKeys }),
  plainResource("/kv/*", {
    GET: (call) => getKey(pathKeyOf(call.c), groupRequest(call)),
    PUT: inGroup(putKey),
    DELETE: (call) => deleteKey(pathKeyOf(call.c), groupRequest(call)),
    POST: postKey,
  }),
  resource("/get", { POST: getKeys }),
];

/**
 * Keys may end with `/increment`, too. Only the last segment of the path names the action. A parameter names the other action,
 * so each key has both.
 */
function postKey(call: RouteCall): Promise<Response> {
  const { req } = call.c;
  const isIncrement = req.path.endsWith("/increment") && req.query("revert") === undefined;
  return isIncrement
    ? incrementKey(groupRequest({ ...call, known: incrementParameters }))
    : revertKey(groupRequest(call));
}
