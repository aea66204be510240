/**
 * Takes the place of the relay from the format 0.5 on, and removes the sockets that it has left in the rows.
 *
 * Below `RAFT_FORMAT = "0.5"`, the WebSockets of a class from `replicate()` are replicated rows, and any node can
 * "relay" their messages (`socket-relay.ts`). From that format on, the leader hosts the real sockets itself. An
 * upgraded object can still have the old rows, so the new engine uses these hooks, which do nothing but delete them.
 */

import type { Code, HibernationHooks } from "../../base/replicated-class.ts";
import type { Instances } from "../../instance/instances.ts";
import type { SocketRows } from "./socket-rows.ts";

const ignore = (): undefined => undefined;

/**
 * After a rollback, 0.4.0 would run `webSocketClose` for each socket that is left. During a deploy, a node with an earlier format can
 * still have such sockets, and closes them when it applies their removal.
 */
export function retiredRelay(instances: Instances): HibernationHooks {
  let rows: SocketRows | undefined;
  return {
    store: ignore,
    keepMessages: ignore,
    hasMet: () => false,
    relay: {
      attach: (given) => void (rows = given),
      // Only the entry of another leader adds such rows, and that drops the instance.
      forgetLost: (command) => void (instances.writer === null && rows?.restart(command)),
      // The only subscriber is that of `losesLead`.
      subscribe: (request) => ({ resumption: () => request, close: ignore }),
      publish: ignore,
      peerLost: ignore,
    },
  };
}

/** The last events of those sockets run no handler. */
export const retiredHandler: Code = { run: ignore, isAsync: false };
