/**
 * Reads from the leader, or from any node if the request allows a stale result.
 *
 * The result must be at least as new as the request's bookmark. Positions of different generations can't be compared,
 * so the generations of both the bookmark and the responding node are checked.
 */

import { parseDurationMs } from "../../support/time/duration.ts";
import { ApiError } from "../../group/base/errors.ts";
import type { Position } from "../../group/routing/transport/node-call.ts";
import type { Found } from "../service/answers.ts";
import type { ReadOptions } from "../service/store.ts";
import type { Query, QueryAnswer } from "../model/query-model.ts";
import type { GroupRequest } from "./group-request.ts";
import { type Bookmark, bookmarkOf, checkGeneration } from "./headers.ts";
import { type Parameters, refuseParameter } from "./parameters.ts";
import { parseCount } from "./parse.ts";

const maxStalenessMs = 24 * 60 * 60 * 1000;

export async function read<Status extends QueryAnswer["status"]>(
  { store, headers, parameters }: GroupRequest,
  status: Status,
  query: Query,
): Promise<Found<Status>> {
  const bookmark = bookmarkOf(headers);
  checkGeneration(bookmark, store.cluster.lastPosition(store.target.group));
  const checkPosition = (position: Position): void => {
    checkGeneration(bookmark, position);
    if (position.generation >= (bookmark?.generation ?? 0)) return;
    throw new ApiError("unavailable", "The node that responded missed a recovery of its group.", { position });
  };
  const ask = async (options: ReadOptions): Promise<Found<Status>> => {
    try {
      return await store.query(status, query, { ...options, minGeneration: bookmark?.generation, checkPosition });
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      // The node may have timed out waiting for an index of another generation: its position shows that.
      checkGeneration(bookmark, error.position);
      if (error.code !== "future_revision" || options.consistency === "linearizable") throw error;
      // The revision may exist on other nodes, because this node may be behind.
      return await ask({ ...options, consistency: "linearizable" });
    }
  };
  return await ask(readOptionsOf(parameters, bookmark));
}

/** Selects the node and the age of its state. The result is at least as new as `min_index` and as the bookmark. */
export function readOptionsOf(parameters: Parameters, bookmark?: Bookmark): ReadOptions {
  const node = parameters.text("node");
  const rule = "must be a duration in ms, s or m, at most 24 hours";
  const stalenessMs = parameters.number("max_staleness", parseDurationMs, 0, maxStalenessMs, rule);
  const implied = stalenessMs === undefined ? "linearizable" : "stale";
  const consistency = parameters.choice("consistency", ["linearizable", "stale"]) ?? implied;
  if (stalenessMs !== undefined && consistency !== "stale") {
    refuseParameter("max_staleness", "requires consistency=stale");
  }
  const index = parameters.parsed("min_index", parseCount, "must be the X-Raft-Index of an earlier response");
  const minIndex = Math.max(index ?? 0, bookmark?.index ?? 0);
  const bounds = {
    ...(stalenessMs !== undefined && { maxStalenessMs: stalenessMs }),
    ...(minIndex > 0 && { minIndex }),
  };
  return { consistency, node, bounds };
}
