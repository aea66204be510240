/** A Durable Object namespace whose objects run in several processes, connected by the simulated network. */

import { internalOrigin } from "../../../src/node/protocol/calls.ts";

/** The path on which a process receives calls from the network. */
export const deliveryPath = "/chaos/deliver/";

export interface Route {
  /** The node of this process. */
  readonly own: string;
  /** The network's address for calls to other processes, followed by `<from>/<object>/<path>`. */
  readonly network: string;
}

/** Behaves like the namespace of a deployment, whose objects run on many machines. */
export function routedNamespace(objects: DurableObjectNamespace, route: Route): DurableObjectNamespace {
  const getByName = (name: string, options?: DurableObjectNamespaceGetDurableObjectOptions): DurableObjectStub => {
    if (nodeOf(name) === route.own) return objects.getByName(name, options);
    return remoteStub(name, route);
  };
  return { getByName } as unknown as DurableObjectNamespace;
}

/** Passes a call from the network to its object. */
export function deliver(request: Request, objects: DurableObjectNamespace): Promise<Response> {
  const { pathname } = new URL(request.url);
  const rest = pathname.slice(deliveryPath.length);
  const end = rest.indexOf("/");
  const stub = objects.getByName(decodeURIComponent(rest.slice(0, end)), { retry: { maxRetries: 0 } });
  return stub.fetch(new Request(internalOrigin + rest.slice(end), request));
}

/** An object's name is `group/node`. */
export function nodeOf(name: string): string {
  return name.slice(name.indexOf("/") + 1);
}

function remoteStub(name: string, { own, network }: Route): DurableObjectStub {
  const base = `${network}/${own}/${encodeURIComponent(name)}`;
  return {
    fetch: (url: string, init?: RequestInit) => fetch(base + new URL(url).pathname, init),
  } as unknown as DurableObjectStub;
}
