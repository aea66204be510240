/** Tests that the idempotency keys of the usual callers share rows. */

import { expect, test } from "vitest";
import { namedToken } from "../benchmark/scenes.ts";
import { onStage } from "../stage.ts";
import { overHttp } from "../transports.ts";
import type { World } from "../world.ts";

async function rowsOf64(stage: World, put: () => Promise<unknown>): Promise<number> {
  const count = (): number => stage.object("default/n1").sql.exec("SELECT slot FROM kv_remembered").toArray().length;
  const before = count();
  for (let made = 0; made < 64; made += 1) await put();
  // The leader responds to a put before it writes its rows.
  await stage.sleep(5000);
  return count() - before;
}

test("64 puts take three rows if each request connects to the binding", () =>
  onStage({ isolates: 1, isCold: true }, async (stage) => {
    expect(await rowsOf64(stage, () => stage.worker(0).request((raft) => raft.put("k", "")))).toBe(3);
  }));

test("64 puts of a named token take three rows too", () =>
  onStage({ isolates: 0 }, async (stage) => {
    const raft = overHttp(stage, "eu", await namedToken(stage));
    expect(await rowsOf64(stage, () => raft.put("k", ""))).toBe(3);
  }));

test("two tokens that send the same numbered key both write", () =>
  onStage({ isolates: 0 }, async (stage) => {
    const options = { idempotencyKey: `${"a".repeat(24)}.run-1` };
    for (const name of ["one", "other"]) {
      await overHttp(stage, "eu", await namedToken(stage, name)).increment("n", 1, options);
    }
    expect(await overHttp(stage, "eu").getText("n")).toBe("2");
  }));
