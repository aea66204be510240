/** Tests that the film of each step shows what its trace records. */

import { expect, test } from "vitest";
import { messageText } from "../../../src/tools/lab/engine/wording.ts";
import type { Message } from "../../../src/raft/message.ts";
import { startOf } from "../../../src/tools/lab/run/plan.ts";
import { Run } from "../../../src/tools/lab/run/run.ts";
import { stories } from "./stories.ts";

const frameMs = 25;

test.each(stories)("in $id every message travels forwards, and arrives in the order of the trace", ({ id, steps }) => {
  for (let step = 1; step < steps.length; step += 1) {
    const { film, lines, scene } = new Run(stories, { ...startOf(id), step });
    expect(film!.durationMs, `the length of step ${step + 1}`).toBeLessThan(10_000);
    const arrived: string[] = [];
    let before = new Map<Message, number>();
    for (let atMs = 0; atMs < film!.durationMs + frameMs; atMs += frameMs) {
      const now = new Map(
        film!.at(atMs).trips.flatMap(({ message, progress }) => (message ? [[message, progress]] : [])),
      );
      for (const [message, progress] of before) {
        const moved = (now.get(message) ?? progress) - progress;
        if (moved < 0 || moved > 0.1) throw new Error(`step ${step + 1}: ${messageText(message)} jumps by ${moved}`);
        if (!now.has(message) && !message.type.startsWith("heartbeat")) arrived.push(messageText(message));
      }
      before = now;
    }
    const recorded = lines
      .filter((line) => !line.startsWith(" "))
      .flatMap((line) =>
        Array<string>(Number(/\((\d+) times\)$/.exec(line)?.[1] ?? 1)).fill(
          line.replace(/ {2}\((?:lost|\d+ times).*/, ""),
        ),
      );
    expect(arrived).toEqual(recorded);
    expect(film!.at(film!.durationMs).nodes).toEqual(scene.nodes);
    expect([...before.keys()]).toEqual(scene.trips.map(({ message }) => message));
  }
});
