/** Measures one stream of writes, of which a thousand are always unanswered. */

import { type Arena, withArena } from "../contestants.ts";
import type { SectionResult } from "../result.ts";
import type { Section, Settings } from "../section.ts";
import { quantile } from "../statistics.ts";

const inFlight = 1000;
const keys = 1000;

export const streamSection: Section = {
  name: "stream",
  measure: (settings) => withArena((arena) => measure(arena, settings)),
};

async function measure({ raft }: Arena, { seconds }: Settings): Promise<SectionResult> {
  const latenciesMs = await writeOver(`${raft.origin.replace("http", "ws")}/v1/stream`, seconds * 1000);
  const name = `GET /v1/stream with ${inFlight} writes in flight`;
  return {
    comparisons: [
      { name, unit: "a second", value: latenciesMs.length / seconds },
      { name: `${name}, p99`, unit: "ms", value: quantile(latenciesMs, 0.99) },
    ],
  };
}

/** Returns the latencies of the writes that are answered within `durationMs`, after a time in which V8 compiles. */
export async function writeOver(
  url: string,
  durationMs: number,
  { valueBytes = 100, warmUpMs = 5000 } = {},
): Promise<readonly number[]> {
  const socket = new WebSocket(url);
  const sentMs: number[] = [];
  const latenciesMs: number[] = [];
  const value = "x".repeat(valueBytes);
  let answered = 0;
  const send = (count: number): void => {
    const from = sentMs.length;
    const lines = Array.from(
      { length: count },
      (_, at) => `{"put":{"key":"bench/${(from + at) % keys}","value":"${value}"}}`,
    );
    for (let at = 0; at < count; at += 1) sentMs.push(performance.now());
    socket.send(lines.join("\n"));
  };
  const { promise, resolve, reject } = Promise.withResolvers<readonly number[]>();
  const startMs = performance.now() + warmUpMs;
  socket.addEventListener("open", () => send(inFlight));
  socket.addEventListener("close", ({ code, reason }) => reject(new Error(`the stream has ended: ${code} ${reason}`)));
  socket.addEventListener("message", ({ data }) => {
    const nowMs = performance.now();
    const answers = String(data).trim().split("\n");
    for (const answer of answers) {
      if (answer.includes('"error"')) reject(new Error(`a write failed: ${answer}`));
      if (nowMs >= startMs) latenciesMs.push(nowMs - (sentMs[answered] ?? nowMs));
      answered += 1;
    }
    if (nowMs < startMs + durationMs) send(answers.length);
    else resolve(latenciesMs);
  });
  try {
    return await promise;
  } finally {
    socket.close();
  }
}
