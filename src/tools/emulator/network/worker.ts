/**
 * The wrappers of a local cluster under the rules of Cloudflare's network.
 *
 * With the option `network`, they replace those in `../live/index.ts`. They keep its routes and faults, and add the
 * distances, limits and clocks that local workerd leaves out.
 */

import { type Handlers, handlersOf, nodeBindings, type NodeClass, type Subject } from "../emulation.ts";
import { liveNode } from "../live/node.ts";
import { stage } from "../live/stage.ts";
import { type LiveEnv, liveWorker, routes } from "../live/worker.ts";
import { controlNetwork } from "./control.ts";
import { separateIsolates, serveAtEdge, triggerAtEdge } from "./edge.ts";
import { nodeOnNetwork } from "./node.ts";
import { world } from "./world.ts";

export { isNodeClass, PlainObject, withLocalStore, wrapReplicatedClasses } from "../live/index.ts";

export function wrapNode(Node: NodeClass): NodeClass {
  return nodeOnNetwork(liveNode(Node));
}

export function wrapWorker(subject: Subject): Handlers<LiveEnv> {
  stage.networkFaults = () => world.faults;
  for (const method of ["GET", "PUT"]) routes.set(`${method} network`, ({ request }) => controlNetwork(request));
  if (subject.isShipped !== true) separateIsolates();
  const own = { worker: handlersOf(subject.worker), bindings: nodeBindings(subject) };
  const worker: Handlers = {
    ...own.worker,
    ...(own.worker.scheduled !== undefined && { scheduled: (...event) => triggerAtEdge(...event, own) }),
    fetch: (request, env, context) => serveAtEdge(request, env, context, subject.isShipped === true ? undefined : own),
  };
  return liveWorker({ ...subject, worker });
}
