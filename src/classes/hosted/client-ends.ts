/**
 * Hands the client's end of each socket to the calling Worker, with a lifeline for its `SocketWatchdog`.
 *
 * The `fetch` of a class from `replicate()` runs as a command, and a WebSocket can't travel in a command's result. So
 * the leader keeps the socket here, and returns a claim with its id. The Worker then collects the socket in a second
 * request. It also asks for a "lifeline", another socket on which the node echoes probes, so that the Worker can tell
 * whether the node hangs.
 */

import { callIdBytes, nameOfCall } from "../codec/call-codec.ts";
import { type Claim, collectHeader } from "../codec/claim.ts";
import { lifelineHeader, reconnect, unlessClosed, vanished } from "../codec/lifeline.ts";
import { outsideRuns } from "../sandbox/late-code.ts";
import type { InstanceGates } from "../wrapped/instance-gates.ts";

const lifelineTag = "durable-raft: lifeline";
/** A caller that has not collected its socket by then has left. */
const unclaimedMs = 10_000;

export class ClientEnds {
  readonly lifelines: Set<WebSocket>;
  private readonly own: DurableObjectState;
  private readonly unclaimed = new Map<string, () => WebSocket>();

  constructor(own: DurableObjectState) {
    this.own = own;
    this.lifelines = new Set(own.getWebSockets(lifelineTag));
  }

  /** The caller gets the claim after the commit. */
  offer(client: WebSocket, gates: InstanceGates): Claim {
    const [{ host, instance }, endWait] = [gates, gates.busy()];
    const claim = { node: host.node, id: crypto.getRandomValues(new Uint8Array(callIdBytes)) };
    const take = (): WebSocket => {
      endWait();
      clearTimeout(timer);
      instance.cleanups.delete(abandon);
      this.unclaimed.delete(nameOfCall(claim.id));
      return client;
    };
    const abandon = (): void =>
      unlessClosed(() => {
        outsideRuns(() => take().accept());
        client.close(...vanished);
      });
    const timer = outsideRuns(() => setTimeout(abandon, unclaimedMs));
    instance.cleanups.add(abandon);
    this.unclaimed.set(nameOfCall(claim.id), take);
    return claim;
  }

  /** Returns the socket that a request asks for, if there is one. */
  collect(headers: Headers): WebSocket | undefined {
    if (!headers.has(lifelineHeader)) return this.unclaimed.get(headers.get(collectHeader) ?? "")?.();
    const { 0: client, 1: server } = new WebSocketPair();
    this.own.acceptWebSocket(server, [lifelineTag]);
    this.lifelines.add(server);
    return client;
  }

  isLifeline(tags: readonly string[]): boolean {
    return tags.includes(lifelineTag);
  }

  /**
   * Closes a lifeline. The Worker then closes its client's socket, even if the class has only passed on the socket of
   * another server.
   */
  cut(lifeline: WebSocket): void {
    this.lifelines.delete(lifeline);
    unlessClosed(() => lifeline.close(...reconnect));
  }
}
