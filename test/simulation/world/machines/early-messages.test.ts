/** Tests that a message from `apply` ends its stream with an error, and leaves the outcome of the command alone. */

import { expect, test } from "vitest";
import type { Sink } from "../../../../src/node/contract/streams.ts";
import type { StateMachine } from "../../../../src/node/state-machine.ts";
import type { Sql } from "../../../../src/support/sql/sql.ts";
import { decode, encode, ids, inScene, journal, nodeClassOf, Scene } from "./scene.ts";

/** Writes to the subscribers named "early" in `apply`, and to all in `publish`. A command says what else it does. */
function feed(sql: Sql, closed: string[]): StateMachine {
  const machine = journal(sql);
  const sinks = new Map<Sink, string>();
  return {
    ...machine,
    apply: (commands) =>
      commands.flatMap((one) => {
        const text = decode(one.command);
        for (const [sink, name] of sinks) {
          if (name !== "early") continue;
          sink.write("uncommitted");
          if (text === "end" && sinks.delete(sink)) sink.end();
        }
        if (text === "throw") throw new Error("undone");
        return machine.apply([one]);
      }),
    publish() {
      for (const sink of sinks.keys()) sink.write(machine.query(encode(""), 0));
    },
    subscribe(request, sink) {
      sinks.set(sink, decode(request));
      sink.write("hello");
      const close = (): void => {
        closed.push(decode(request));
        sinks.delete(sink);
      };
      return { resumption: () => request, close };
    },
  };
}

test.each(ids.flatMap((node) => ["plain", "end", "throw"].map((text) => [node, text])))(
  "a subscriber of %s gets an error in place of a message from the command %j",
  (node, text) => {
    const closed: string[] = [];
    return inScene(
      new Scene(
        1,
        nodeClassOf((sql) => feed(sql, closed)),
      ),
      async (scene) => {
        const seen: string[][] = [[], [], []];
        const outcomes = await scene.run(async (caller) => {
          await caller.propose("first");
          for (const [at, name] of ["early", "early", "late"].entries()) {
            const request = encode(name);
            const stream = await caller.cluster.subscribe(caller.target(), { request, node, resume: () => request });
            const read = async (): Promise<void> => {
              for await (const message of stream) seen[at]!.push(decode(message));
            };
            void read().catch((error: unknown) => seen[at]!.push(String(error)));
          }
          return [await caller.propose(text).catch(() => "failed"), await caller.propose("last")];
        });
        await scene.pass(3000);
        expect(outcomes).toEqual(text === "throw" ? ["failed", "2"] : ["2", "3"]);
        for (const id of ids) expect(scene.rows(id)).toHaveLength(Number(outcomes[1]));
        const refused = ["hello", expect.stringMatching(/apply\(\).*publish\(\)/)];
        expect(seen.slice(0, 2)).toEqual([refused, refused]);
        expect(seen[2]!.at(-1)).toBe(outcomes[1]);
        expect(closed).toEqual(text === "end" ? [] : ["early", "early"]);
        expect(scene.logs.filter((line) => line.includes("write_refused"))).toHaveLength(1);
      },
    );
  },
);
