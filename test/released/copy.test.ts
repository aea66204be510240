/** Moves keys during a deploy, while the nodes run the earlier release. */

import { expect, test, vi } from "vitest";
import { KeyValueNode } from "../../src/kv-node.ts";
import { drawSettings } from "../system/settings.ts";
import { SimulatedSystem } from "../system/simulated-system.ts";
import { begin } from "../system/steps/step-kind.ts";
import { TraceHash } from "../system/trace-hash.ts";
import { loadRelease } from "./nodes.ts";

vi.mock("cloudflare:workers", async () => await import("../fuzz/durable-object.ts"));

const ids = ["n1", "n2", "n3"];

test("a key whose kind of lease the nodes can't tell is moved only after the deploy, and stays on its lease", async () => {
  const { KeyValueNode: released } = await loadRelease("75fb1e0");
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
  const ask = async (method: string, path: string, body = "") => {
    const asked = client.ask({ kind: "other" }, method, `groups/tenant${path}`, { body });
    await system.until(begin(asked), 60_000);
    return await asked;
  };
  const move = async (key: string) => await ask("POST", "/move", JSON.stringify({ key, to: `new-${key}` }));
  try {
    deploy(released);
    await ask("POST", "/leases?ttl=1h&id=7");
    await ask("PUT", "/kv/leased?lease=7");
    await ask("PUT", "/kv/plain");
    expect(await move("plain")).toMatchObject({ status: 200 });
    expect(await move("leased")).toMatchObject({ status: 503, body: { code: "unavailable" } });
    deploy(KeyValueNode);
    expect(await move("leased")).toMatchObject({ status: 200 });
    expect(await ask("GET", "/leases/7?keys=true")).toMatchObject({ body: { keys: [{ key: "new-leased" }] } });
  } finally {
    system.close();
  }
});
