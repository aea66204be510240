/** Calls to the Workers in front of several nodes, some of which may be down. */

import { setTimeout as sleep } from "node:timers/promises";
import { clusterTimeoutMs } from "./client-api.ts";
import { send } from "./http.ts";
import type { NodeHandle } from "./node-handle.ts";

/** Waits until each node knows a serving leader. Throws after `timeoutMs`. */
export async function untilReady(nodes: readonly Pick<NodeHandle, "id" | "url">[], timeoutMs: number): Promise<void> {
  const deadlineMs = performance.now() + timeoutMs;
  for (const { id, url } of nodes) {
    for (;;) {
      const answer = await send("GET", `${url}/v1/groups/default/readyz`);
      if (typeof answer === "object" && answer.status === 200) break;
      if (performance.now() > deadlineMs) {
        const why = typeof answer === "object" ? answer.text : "no answer";
        throw new Error(`${id} knows no serving leader after ${timeoutMs / 1000} s: ${why}`);
      }
      await sleep(100);
    }
  }
}

/** Tries one Worker after another until a request succeeds; null if none does. */
export async function callAny(urls: readonly string[], method: string, path: string, body?: unknown): Promise<unknown> {
  for (const url of urls) {
    const json = body === undefined ? null : JSON.stringify(body);
    const address = `${url}${path}${path.includes("?") ? "&" : "?"}timeout=${clusterTimeoutMs}ms`;
    const answer = await send(method === "GET" ? "GET" : "POST", address, {}, json);
    if (typeof answer === "object" && answer.status === 200) return JSON.parse(answer.text);
  }
  return null;
}
