/** Tests that putting a deleted folder back never compacts the only copy of its keys. */

import { expect, test } from "vitest";
import { begin, served } from "../benchmark/scenes.ts";
import { inWorld } from "../world.ts";

const keys = 600;

function bodyOf({ text }: { text: string }) {
  return JSON.parse(text) as {
    items: unknown[];
    revision: number;
    cursor?: string | null;
    error?: { message: string };
  };
}

test.each([
  [{ RAFT_STORE: { maxBytes: 10_000_000 } }, "max_bytes"],
  [{ RAFT_HISTORY: { keepRevisions: 2 } }, "keep_revisions"],
  [{ RAFT_STORE: { maxBytes: 40_000_000 }, RAFT_HISTORY: { keepRevisions: 20 } }, null],
])("with %j, the copy of a deleted folder is complete or writes nothing", async (vars, setting) => {
  await inWorld({ seed: 1, map: "A", commitMs: 15, keepLeader: true, vars }, async (world) => {
    const admin = await begin(world);
    const post = (path: string, body: object) => admin.ask("POST", path, { body: JSON.stringify(body) });
    const count = async (query: string) =>
      bodyOf(served(await admin.ask("GET", `kv?prefix=a/&keys_only=true&limit=1000${query}`))).items.length;
    for (let first = 0; first < keys; first += 50) {
      const put = (_: unknown, at: number) => ({ put: { key: `a/${first + at}`, value: "v".repeat(8000) } });
      // oxlint-disable-next-line unicorn/no-thenable -- a field of the API
      served(await post("txn", { then: Array.from({ length: 50 }, put) }));
    }
    const revision = bodyOf(served(await admin.ask("DELETE", "kv?prefix=a/"))).revision - 1;
    let page: { cursor?: string | null; error?: { message: string } } = { cursor: "" };
    while (typeof page.cursor === "string") {
      await world.sleep(3000);
      page = bodyOf(await post("copy", { prefix: "a/", to: "a/", revision, cursor: page.cursor }));
    }
    expect(page.error?.message.match(/(\w+)\.$/)?.[1] ?? null).toBe(setting);
    expect([await count(""), await count(`&revision=${revision}`)]).toEqual([setting === null ? keys : 0, keys]);
  });
});

test.each([
  ["copy", '{"key":"large","to":"large","revision":REVISION}'],
  ["kv/large?revert=REVISION", ""],
])("POST %s for which there is no space keeps the history", async (path, body) => {
  const vars = { RAFT_STORE: { maxBytes: 5_000_000 } };
  await inWorld({ seed: 1, map: "A", commitMs: 15, keepLeader: true, vars }, async (world) => {
    const admin = await begin(world);
    served(await admin.ask("PUT", "kv/large", { body: "v".repeat(1_000_000) }));
    for (let at = 0; at < 20; at += 1) served(await admin.ask("PUT", `kv/${at}`, { body: "v".repeat(90_000) }));
    const revision = String(bodyOf(served(await admin.ask("DELETE", "kv/large"))).revision - 1);
    const refused = await admin.ask("POST", path.replace("REVISION", revision), {
      body: body.replace("REVISION", revision),
    });
    await world.sleep(10_000);
    expect([refused.status, (await admin.ask("GET", `kv/large?revision=${revision}`)).status]).toEqual([507, 200]);
  });
});
