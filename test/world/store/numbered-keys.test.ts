/** Tests that the idempotency keys of the usual callers share rows, and are found across deploys. */

import { expect, test } from "vitest";
import { createApp } from "../../../src/app.ts";
import { connect, type Fetch } from "../../../src/client/index.ts";
import { loadRelease } from "../../released/nodes.ts";
import { Isolate } from "../../system/isolate.ts";
import { namedToken } from "../benchmark/scenes.ts";
import { onStage } from "../stage.ts";
import { fetchFrom, overHttp } from "../transports.ts";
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
  onStage({ isolates: 1, isCold: true, format: "0.4" }, async (stage) => {
    expect(await rowsOf64(stage, () => stage.worker(0).request((raft) => raft.put("k", "")))).toBe(3);
  }));

test("64 puts of a named token take four rows", () =>
  onStage({ isolates: 0 }, async (stage) => {
    const raft = overHttp(stage, "eu", await namedToken(stage));
    expect(await rowsOf64(stage, () => raft.put("k", ""))).toBe(4);
  }));

test("two tokens that send the same numbered key both write", () =>
  onStage({ isolates: 0 }, async (stage) => {
    const options = { idempotencyKey: `${"a".repeat(24)}.run-1` };
    for (const name of ["one", "other"]) {
      await overHttp(stage, "eu", await namedToken(stage, name)).increment("n", 1, options);
    }
    expect(await overHttp(stage, "eu").getText("n")).toBe("2");
  }));

test.each([
  ["0.4.0", "this release"],
  ["this release", "0.4.0"],
  ["0.4.0", "the raised format"],
  ["this release", "the raised format"],
  ["the raised format", "this release"],
])("a token's write through %s takes effect once if its retry reaches %s", async (first, second) => {
  const former = await loadRelease("d354855a", first + second);
  await onStage({ isolates: 0, format: "0.4" }, async (stage) => {
    const [before, after] = [first, second].map((deployed) => {
      const name = stage.nameIsolate("eu");
      const env = { ...stage.envOf(name), ...(deployed === "the raised format" && { RAFT_FORMAT: "0.5" }) };
      return fetchFrom(
        stage,
        "eu",
        new Isolate(name, env, stage.timeline, deployed === "0.4.0" ? former.default : createApp()),
      );
    }) as [Fetch, Fetch];
    const losing: Fetch = (url, init) => before(url, init).then(() => Promise.reject(new Error("lost")));
    const routes = [before, losing, after, losing, after];
    const fetch: Fetch = (url, init) => routes.shift()!(url, init);
    const raft = connect({ url: "http://localhost", token: await namedToken(stage), fetch });
    await raft.increment("n");
    await raft.increment("n");
    expect((await raft.increment("n", 1, { idempotencyKey: "order-7" })).value).toBe(3n);
  });
});
