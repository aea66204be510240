/** Tests the errors of etcd's API when no node responds. */

import { expect, test } from "vitest";
import { faults } from "../../group/faults.ts";
import { elapse, useVirtualTime } from "../../group/virtual-time.ts";
import { EtcdApp } from "./etcd-app.ts";

useVirtualTime();

const connectionLost = "etcdserver: request timed out, possibly due to connection lost";

/** The response of a group without nodes, and how long it took. */
async function ask(path: string, body: unknown, init: RequestInit = {}): Promise<[Response, number]> {
  const app = new EtcdApp();
  app.group.fail(faults.throwing);
  const { value, elapsedMs } = await elapse(app.fetch(path, body, init));
  return [value, elapsedMs];
}

test("a call fails with an error that clients retry", async () => {
  const [response, elapsedMs] = await ask("/v3/kv/range", { key: "YQ==" });
  expect([response.status, response.headers.get("retry-after")]).toEqual([503, "1"]);
  expect(await response.json()).toEqual({ error: connectionLost, message: connectionLost, code: 14 });
  expect(elapsedMs).toBeLessThanOrEqual(10_000);
});

test("a stream fails with an error line", async () => {
  const [response] = await ask("/v3/watch", { create_request: { key: "YQ==" } });
  expect([response.status, await response.json()]).toEqual([
    503,
    {
      error: {
        grpc_code: 14,
        http_code: 503,
        http_status: "Service Unavailable",
        message: connectionLost,
        code: 14,
      },
    },
  ]);
});

test("the group is not healthy", async () => {
  const [response] = await ask("/health", "", { method: "GET", body: null });
  expect([response.status, await response.json()]).toEqual([503, { health: "false", reason: connectionLost }]);
});
