/**
 * Counts the requests of an isolate by group, status and token, and sends the sums to the monitor.
 *
 * With `RAFT_COUNT_REQUESTS`, each request is counted here. The first request of a period stays alive for
 * `sendAfterMs`, and then sends the counts of all requests in one call.
 */

import { hasGroup } from "../service/access/access.ts";
import { askMonitor } from "../../group/base/monitor.ts";
import { isTokenId } from "../service/access/secret.ts";
import { isGroupName } from "../../support/settings/env.ts";
import { addCount, type RequestCount, sendAfterMs } from "../../node/protocol/monitor.ts";
import { pause } from "../../support/time/time.ts";
import { callerOf, isAuthorized } from "./auth/caller.ts";
import { type ApiContext, keepAliveOf, splitPath } from "./group-request.ts";

const maxSeries = 200;
/** Paths of probes and of the deployment. */
const ofNoGroup = /^\/(?!v1\/|v3)|^\/v1\/(?:deployment|tokens?|users)(?:\/|$)|^\/v1\/groups$/;

export class RequestCounter {
  private readonly isOfBinding: boolean;
  private series = new Map<string, RequestCount>();
  private sendsAtMs = Number.NEGATIVE_INFINITY;

  constructor(isOfBinding: boolean) {
    this.isOfBinding = isOfBinding;
  }

  /** Called with the response in `c.res`. */
  count(c: ApiContext): void {
    if (c.env.RAFT_COUNT_REQUESTS !== true) return;
    const labels = { ...labelsOf(c), ...(this.isOfBinding && { token: "_binding" }) };
    addCount(this.series, { ...labels, status: c.res.status, count: 1 }, maxSeries);
    // Another request is waiting to send the counts. If it is a whole period late, the platform has probably ended it,
    // and this request takes over.
    if (Date.now() < this.sendsAtMs + sendAfterMs) return;
    this.sendsAtMs = Date.now() + sendAfterMs;
    const sent = this.send(c);
    keepAliveOf(c)?.(sent);
  }

  /** A failed call is not repeated, because it may have been counted. */
  private async send({ env }: ApiContext): Promise<void> {
    await pause(sendAfterMs);
    const counts = [...this.series.values()];
    this.series = new Map();
    this.sendsAtMs = Number.NEGATIVE_INFINITY;
    if (counts.length > 0) await askMonitor(env, { kind: "count", counts });
  }
}

/**
 * Returns the labels of a request. The group is named only if the caller may use it, so that a caller can't invent
 * labels. The holders of JSON Web Tokens share the label `_user`, because their names are many, and personal.
 */
function labelsOf({ req: { raw, path } }: ApiContext): Pick<RequestCount, "group" | "token"> {
  if (!isAuthorized(raw)) return { group: "", token: "_none" };
  const access = callerOf(raw);
  const { group } = splitPath(path);
  const isNamed = !ofNoGroup.test(path) && isGroupName(group) && (access === undefined || hasGroup(access, group));
  const token = access === undefined ? "API_TOKEN" : isTokenId(access.scope) ? access.name : "_user";
  return { group: isNamed ? group : "", token };
}
