/** The route that deletes the backups of a scratch group of `raftctl check`. */

import type { GroupRequest } from "../../http/group-request.ts";
import { jsonResponse } from "../../http/respond.ts";
import { resource } from "../../http/routes/resource.ts";
import { authorized, requireRole } from "../../service/access/access.ts";
import { permitWhole } from "../../service/access/guard.ts";
import { ApiError } from "../../../group/base/errors.ts";
import { scratchGroupPrefix } from "../../model/scratch-group.ts";
import { callBucket, listBucket } from "../../../group/backups/bucket.ts";

export const scratchRoutes = [resource("/scratch-backups", { DELETE: deleteScratchBackups })];

/** No route deletes the backups of other groups, so that a stolen token can't destroy data together with its backups. */
async function deleteScratchBackups({ target }: GroupRequest): Promise<Response> {
  await authorized(target, async (access) => {
    requireRole(access, "admin", "use backups");
    permitWhole(access);
  });
  const { group, env } = target;
  if (!group.startsWith(scratchGroupPrefix)) {
    throw new ApiError("invalid_group", `Only the backups of groups named ${scratchGroupPrefix}* can be deleted.`);
  }
  for (let deleted = 0; ;) {
    const page = env.RAFT_BACKUPS && (await listBucket(env.RAFT_BACKUPS, { prefix: `${group}/` }, 1000));
    const names = page?.map(({ key }) => key) ?? [];
    if (names.length === 0) return jsonResponse(200, { group, deleted }, undefined);
    await callBucket(async () => await env.RAFT_BACKUPS?.delete(names));
    deleted += names.length;
  }
}
