/** Opens connections through a proxy, for both `fetch` and `node:http`. */

import { Agent as HttpAgent, type AgentOptions, request as httpRequest } from "node:http";
import { Agent as HttpsAgent, request as httpsRequest } from "node:https";
import { isIP, type Socket } from "node:net";
import { unescape } from "node:querystring";
import { connect, type SecureContextOptions } from "node:tls";
import { callbackify } from "node:util";
import { hostOf, type HttpProxy, portOf, proxyFor } from "./proxy.ts";

const connectTimeoutMs = 10_000;

/** Resolves when a request can be sent, which for https is after the handshake. */
export function openTunnel(proxy: HttpProxy, target: URL, tls: SecureContextOptions): Promise<Socket> {
  const path = `${target.hostname}:${portOf(target)}`;
  const headers = { host: path, ...credentialsOf(proxy) };
  const send = proxy.url.protocol === "https:" ? httpsRequest : httpRequest;
  const request = send(proxy.url.origin, { method: "CONNECT", path, headers, agent: false, ...nameOf(proxy.url) });
  let pending: { destroy(error: Error): void } = request;
  const timer = setTimeout(() => pending.destroy(new Error("it did not respond in time")), connectTimeoutMs);
  return new Promise<Socket>((resolve, reject) => {
    // With this code, callers know that no request was sent.
    const fail = (message: string): void => reject(Object.assign(new Error(message), { code: "ECONNREFUSED" }));
    request.on("error", ({ code, message }: NodeJS.ErrnoException) => fail(code ?? message));
    request.end().on("connect", ({ statusCode, statusMessage }, socket) => {
      if (statusCode !== 200) {
        socket.destroy();
        fail(`${statusCode} ${statusMessage}`);
      } else if (target.protocol === "https:") {
        const secure: Socket = connect({ ...tls, ...nameOf(target), socket }, () => resolve(secure));
        pending = secure.on("error", reject);
      } else resolve(socket);
    });
  }).finally(() => clearTimeout(timer));
}

/** TLS allows no IP address as the name of a server. */
function nameOf(url: URL): { readonly host: string; readonly servername: string } {
  const host = hostOf(url);
  return { host, servername: isIP(host) === 0 ? host : "" };
}

export function credentialsOf({ url: { username, password } }: HttpProxy): Record<string, string> {
  const credentials = Buffer.from(unescape(`${username}:${password}`)).toString("base64");
  return username === "" ? {} : { "proxy-authorization": `Basic ${credentials}` };
}

export function agentFor(target: URL, options: AgentOptions, tls: SecureContextOptions = {}): HttpAgent {
  const agent = new (target.protocol === "https:" ? HttpsAgent : HttpAgent)({ ...options, ...tls });
  const proxy = proxyFor(target);
  if (proxy === undefined) return agent;
  const createConnection = callbackify((_options: unknown) => openTunnel(proxy, target, tls));
  return Object.assign(agent, { createConnection });
}
