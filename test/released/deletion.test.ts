/** Deletes a group during a deploy, while nodes of the first release can't do it. */

import { expect, test, vi } from "vitest";
import { KeyValueNode } from "../../src/kv-node.ts";
import { drawSettings } from "../system/settings.ts";
import { SimulatedSystem } from "../system/simulated-system.ts";
import { begin } from "../system/steps/step-kind.ts";
import { TraceHash } from "../system/trace-hash.ts";
import type { Reply } from "../system/record.ts";
import { loadRelease } from "./nodes.ts";

vi.mock("cloudflare:workers", async () => await import("../fuzz/durable-object.ts"));

const ids = ["n1", "n2", "n3"];

test("a group of released nodes is deleted when they have been replaced, and stays deleted with them", async () => {
  const { KeyValueNode: released } = await loadRelease("1d6e049");
  const members = ids.map((id) => ({ id, role: "voter" }) as const);
  const system = new SimulatedSystem({ ...drawSettings(1), members }, new TraceHash());
  const deploy = (release: typeof KeyValueNode): void => {
    for (const id of ids) {
      const object = system.deployment.objectNamed(`tenant/${id}`);
      object.nodeClass = release;
      object.crash();
    }
  };
  const client = system.clientOf(0);
  const ask = async (method: string, path: string): Promise<Pick<Reply, "status" | "body"> | null> => {
    const asked = client.ask({ kind: "other" }, method, `groups/tenant${path}`, { body: "" });
    await system.until(begin(asked), 60_000);
    const reply = await asked;
    return reply && { status: reply.status, body: reply.body };
  };
  try {
    deploy(released);
    expect(await ask("PUT", "/kv/key")).toMatchObject({ status: 201 });
    expect(await ask("PUT", "?max_bytes=1")).toMatchObject({ status: 400 });
    const refused = { status: 202, body: { state: "deleting", remaining: ids } };
    expect(await ask("DELETE", "?confirm=tenant")).toMatchObject(refused);
    expect(await ask("PUT", "/kv/key")).toMatchObject({ status: 200 });
    deploy(KeyValueNode);
    expect(await ask("DELETE", "?confirm=tenant")).toMatchObject({ status: 200, body: { state: "deleted" } });
    deploy(released);
    expect(await ask("PUT", "/kv/key?timeout=2s")).toMatchObject({ status: 503 });
    deploy(KeyValueNode);
    expect(await ask("PUT", "/kv/key")).toMatchObject({ status: 410, body: { code: "group_deleted" } });
  } finally {
    system.close();
  }
});
