/** `/elections/{name}`: elections of a leader among candidates. */

import { Hono } from "hono";
import type { ApiContext, ApiEnvironment } from "../group-request.ts";
import { readBody, refuseCompression } from "../body/body.ts";
import type { ClusterClient } from "../../cluster/cluster-client.ts";
import {
  leavePlace,
  missingPlace,
  placeBehind,
  placeContext,
  placeNamed,
  placeParameters,
  type QueueKind,
  renewPlace,
  takePlace,
  valuedPlaceJson,
} from "../coordination.ts";
import { observe, type Observed } from "../../cluster/coordination/observe.ts";
import type { QueuePlace } from "../../cluster/coordination/wait-queue.ts";
import { inDoubt } from "../../cluster/errors.ts";
import type { StoreOutcome } from "../../cluster/store/store.ts";
import {
  begun,
  type EventBatches,
  eventStreamResponse,
  lastEventIdOf,
  lastEventIdParameter,
  streamFailures,
} from "../event-stream.ts";
import { onlyMethods, refuseHead } from "../method.ts";
import { jsonResponse } from "../respond.ts";
import { idempotencyKeyOf } from "../idempotency.ts";

const elections: QueueKind = {
  path: "elections",
  heldField: "leads",
  leftField: "resigned",
  behind: ["not_elected", "Another candidate leads."],
  missing: ["not_elected", "No such candidate. It resigned, its lease has expired, or it never existed."],
};

export function electionRoutes(cluster: ClusterClient): Hono<ApiEnvironment> {
  const routes = new Hono<ApiEnvironment>();
  routes.get("/elections/:name", (c) => showElection(cluster, c));
  routes.all("/elections/:name", onlyMethods("GET, HEAD"));
  routes.get("/elections/:name/observe", (c) => streamFailures(c.req.raw.headers, () => observeElection(cluster, c)));
  routes.all("/elections/:name/observe", onlyMethods("GET"));
  const actions = { campaign: takePlace, proclaim, resign: leavePlace, renew: renewPlace };
  for (const [action, act] of Object.entries(actions)) {
    routes.post(`/elections/:name/${action}`, (c) => act(cluster, c, elections));
    routes.all(`/elections/:name/${action}`, onlyMethods("POST"));
  }
  return routes;
}

/** Changes the leader's value. */
async function proclaim(cluster: ClusterClient, c: ApiContext): Promise<Response> {
  const { name, places, parameters } = placeContext(cluster, c, elections, placeParameters);
  const idempotencyKey = idempotencyKeyOf(c.req.raw.headers);
  refuseCompression(c.req.raw.headers);
  const value = await readBody(c.req.raw);
  const named = placeNamed(parameters);
  const respond = (place: QueuePlace, { txn, revision, position }: StoreOutcome<"txn">): Response => {
    if (!txn.succeeded) throw missingPlace(elections);
    return jsonResponse(200, { name, ...valuedPlaceJson({ ...place, value, modRevision: revision }) }, position);
  };
  const place = await places.find(named);
  if (place === undefined) {
    if (idempotencyKey === null) throw missingPlace(elections);
    // An earlier request with the same key may have succeeded before the place was deleted. Only its token finds it again.
    if (!("token" in named)) throw inDoubt(missingPlace(elections));
    const earlier = await places.recallChange(named.token, value, { idempotencyKey }, missingPlace(elections));
    return respond(earlier.place, earlier.answer);
  }
  // A leader keeps its place until it is deleted: no candidate can get ahead of it.
  const { ahead, position } = await places.rank(place.token);
  if (ahead > 0) throw placeBehind(elections, { place, ahead, position });
  return respond(place, await places.change(place, value, { idempotencyKey }));
}

async function showElection(cluster: ClusterClient, c: ApiContext): Promise<Response> {
  const { name, places } = placeContext(cluster, c, elections, []);
  const { places: found, count, revision, position } = await places.first();
  const [first] = found;
  const leader = first === undefined ? null : valuedPlaceJson(first);
  return jsonResponse(200, { name, leader, candidates: count, revision }, position);
}

/** Sends `leader` at once and after each change, or `vacant` if there is no leader. */
async function observeElection(cluster: ClusterClient, c: ApiContext): Promise<Response> {
  refuseHead(c.req.raw);
  const { store, places, parameters } = placeContext(cluster, c, elections, [lastEventIdParameter]);
  const ended = new AbortController();
  const lastId = lastEventIdOf(c.req.raw.headers, parameters);
  const events = await begun(eventsOf(observe(store, places, ended.signal), lastId));
  return eventStreamResponse(events, ended, cluster.lastPosition(store.target.group));
}

/** A client that reconnects does not get its last event again. */
async function* eventsOf(observed: AsyncGenerator<Observed, void>, lastId: string | undefined): EventBatches {
  for await (const { first, revision } of observed) {
    if (first === undefined) yield [{ event: "vacant", id: String(revision), data: { revision } }];
    else if (String(first.modRevision) === lastId) yield [];
    else yield [{ event: "leader", id: String(first.modRevision), data: valuedPlaceJson(first) }];
  }
}
