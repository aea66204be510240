/** Moves keys during a deploy, while the nodes run the earlier release. */

import { expect, test } from "vitest";
import { KeyValueNode } from "../../src/kv-node.ts";
import { startDeploy } from "./deploy.ts";
import { loadRelease } from "./nodes.ts";

test("a key whose kind of lease the nodes can't tell is moved only after the deploy, and stays on its lease", async () => {
  const { KeyValueNode: released } = await loadRelease("75fb1e0");
  const { deploy, ask } = startDeploy("tenant");
  const move = async (key: string) => await ask("POST", "/move", JSON.stringify({ key, to: `new-${key}` }));
  deploy(released);
  await ask("POST", "/leases?ttl=1h&id=7");
  await ask("PUT", "/kv/leased?lease=7");
  await ask("PUT", "/kv/plain");
  expect(await move("plain")).toMatchObject({ status: 200 });
  expect(await move("leased")).toMatchObject({ status: 503, body: { code: "unavailable" } });
  deploy(KeyValueNode);
  expect(await move("leased")).toMatchObject({ status: 200 });
  expect(await ask("GET", "/leases/7?keys=true")).toMatchObject({ body: { keys: [{ key: "new-leased" }] } });
});
