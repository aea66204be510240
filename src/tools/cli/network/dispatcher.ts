/** Makes `fetch` and `WebSocket` use HTTP/1.1, proxies and certificates. */

import type { SecureContextOptions } from "node:tls";
import { callbackify } from "node:util";
import {
  Agent,
  type buildConnector,
  type Dispatcher,
  fetch,
  Pool,
  ProxyAgent,
  setGlobalDispatcher,
  WebSocket,
} from "undici";
import { proxyFor } from "./proxy.ts";
import { credentialsOf, openTunnel } from "./tunnel.ts";

export function installDispatcher(tls: SecureContextOptions): void {
  setGlobalDispatcher(new Agent({ factory: (origin) => dispatcherFor(new URL(origin), tls) }));
  // Node's own `fetch` and `WebSocket` may come from another major version of undici, whose dispatchers differ. So they
  // are replaced too.
  Object.assign(globalThis, { fetch, WebSocket });
}

function dispatcherFor(target: URL, tls: SecureContextOptions): Dispatcher {
  const proxy = proxyFor(target);
  // Many servers open WebSockets only over HTTP/1.1.
  if (proxy === undefined) return new Pool(target.origin, { connect: tls, allowH2: false });
  // Many proxies open tunnels only to port 443.
  if (target.protocol === "http:") {
    return new ProxyAgent({ uri: proxy.url.origin, headers: credentialsOf(proxy), proxyTunnel: false });
  }
  const connect = callbackify((_options: unknown) => openTunnel(proxy, target, tls));
  return new Pool(target.origin, { connect: connect as unknown as buildConnector.connector });
}
