/**
 * Puts a network of its own between a node and its peers, which can lose, delay or repeat calls.
 *
 * `networkOver` replaces the binding through which a node reaches its peers. It hands each call to a function, which
 * decides whether and when to deliver it.
 */

import type { Env } from "../../support/settings/env.ts";
import { internalOrigin } from "../../node/protocol/calls.ts";
import { meetMethod } from "../../classes/codec/claim.ts";

export interface PeerCall {
  /** The name of the peer's object. */
  readonly to: string;
  readonly url: string;
  readonly init: RequestInit;
  readonly locationHint: string | undefined;
  /** Delivers the call, as it was made or with another `init`. */
  send(init?: RequestInit): Promise<Response>;
}

type Options = DurableObjectNamespaceGetDurableObjectOptions;

/**
 * Returns a namespace with only what a node uses: `getByName`, and stubs with `fetch` and `meetMethod`. `carry` makes
 * each call.
 */
export function networkOver(
  namespace: Env["RAFT_NODE"],
  carry: (call: PeerCall) => Promise<Response>,
): Env["RAFT_NODE"] {
  const network = {
    // Backups and moves tell bindings apart by their ids.
    idFromName: (name: string) => namespace.idFromName(name),
    jurisdiction: (name: DurableObjectJurisdiction) => networkOver(namespace.jurisdiction(name), carry),
    // A visit outside the jurisdiction uses these two, and reaches no peer.
    idFromString: (text: string) => namespace.idFromString(text),
    get: (id: DurableObjectId, options?: Options) => namespace.get(id, options),
    getByName: (to: string, options?: Options) => ({
      fetch: (input: string | Request, given: RequestInit = {}) => {
        const url = typeof input === "string" ? input : input.url;
        const init = typeof input === "string" ? given : { ...initOf(input), ...given };
        const send = (sent = init): Promise<Response> => namespace.getByName(to, options).fetch(url, sent);
        return carry({ to, url, init, locationHint: options?.locationHint, send });
      },
      // A node's only RPC method. `carry` sees it as an empty request, so that the same faults and delays apply to it.
      // If `carry` delivers it twice, it still runs once, because the platform never repeats an RPC.
      [meetMethod]: async (...args: unknown[]): Promise<unknown> => {
        let result: Promise<unknown> | undefined;
        const send = async (): Promise<Response> => {
          const meet = Reflect.get(namespace.getByName(to, options), meetMethod) as (
            ...all: unknown[]
          ) => Promise<unknown>;
          await (result ??= meet(...args));
          return new Response(null);
        };
        await carry({ to, url: internalOrigin, init: {}, locationHint: options?.locationHint, send });
        return await result;
      },
    }),
  };
  return network as unknown as Env["RAFT_NODE"];
}

function initOf({ method, headers, body, signal }: Request): RequestInit {
  return { method, headers: Object.fromEntries(headers), body, signal };
}

/** A call whose request or response is lost. It ends when the caller gives up. */
export function lostCall({ init: { signal } }: PeerCall): Promise<never> {
  return new Promise((_, reject) => {
    signal?.throwIfAborted();
    signal?.addEventListener("abort", () => reject(signal.reason as Error));
  });
}
