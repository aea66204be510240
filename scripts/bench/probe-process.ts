/** Sends the requests of `Probe` in a process of its own, so that it does not wait for the load generator. */

import type { ProbeMessage } from "./probe.ts";

const url = `${process.argv[2]}/v1/kv/probe`;

let times: number[] = [];
let [failures, writes, foreignEntries] = [0, 0, 0];
/** When the present requests were sent. */
const sentMs = new Map<string, number>();

process.on("message", (message: "restart" | "figures") => {
  if (message === "restart") {
    [times, failures] = [[], 0];
    return;
  }
  const nowMs = performance.now();
  const waiting = [...sentMs.values()].map((startMs) => nowMs - startMs);
  send({ figures: { longestMs: Math.max(0, ...times, ...waiting), requests: times.length, failures } });
});
await Promise.all([repeat("PUT"), repeat("GET")]);

/** Ends with the benchmark. */
async function repeat(method: "PUT" | "GET"): Promise<void> {
  while (process.connected) {
    const startMs = performance.now();
    sentMs.set(method, startMs);
    const response = await fetch(url, { method, ...(method === "PUT" ? { body: "1" } : {}) });
    await response.arrayBuffer();
    times.push(performance.now() - startMs);
    if (!response.ok) failures += 1;
    else if (method === "PUT") {
      writes += 1;
      const entries = Number(response.headers.get("x-raft-index")) - writes;
      if (entries !== foreignEntries) send({ foreignEntries: entries });
      foreignEntries = entries;
    }
  }
}

function send(message: ProbeMessage): void {
  // The benchmark may disconnect at any moment. With a callback, that is no uncaught error.
  if (process.connected) process.send?.(message, () => undefined);
}
