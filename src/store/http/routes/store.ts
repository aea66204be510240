/** The routes of a group that the client calls, over the HTTP API or the binding `Raft`. */

import { copyRoutes } from "./copy.ts";
import { electionRoutes, lockRoutes } from "./queues.ts";
import { batchRoutes } from "./batch.ts";
import { kvRoutes } from "./kv.ts";
import { leaseRoutes } from "./leases.ts";
import { limitRoutes } from "./limits.ts";
import { placeRoutes } from "./places.ts";
import { txnRoutes } from "./txn.ts";
import { watchRoutes } from "./watch.ts";

const ofKeys = [kvRoutes, copyRoutes, txnRoutes, batchRoutes, watchRoutes];
const ofCoordination = [leaseRoutes, placeRoutes, lockRoutes, electionRoutes, limitRoutes];

export const storeRoutes = [...ofKeys, ...ofCoordination].flat();
