/** Tests that all isolates and faces of the product together keep a token to its rate. */

import { expect, test } from "vitest";
import { Random } from "../core/random.ts";
import { drawSettings } from "./settings.ts";
import { SimulatedSystem } from "./simulated-system.ts";
import { begin } from "./steps/step-kind.ts";
import { TraceHash } from "./trace-hash.ts";

const requests = [
  ["PUT", "kv/a", "1"],
  ["GET", "kv/a", undefined],
  ["POST", "batch", '{"put":{"key":"b","value":"1"}}'],
  ["POST", "groups/default/v3/kv/put", '{"key":"Yw==","value":"MQ=="}'],
  ["POST", "groups/default/v3/kv/range", '{"key":"Yw=="}'],
] as const;

test("requests at the same time through several isolates share the rate of their token", async () => {
  const perSecond = 5;
  const system = new SimulatedSystem(drawSettings(1), new TraceHash());
  const [admin, ...users] = [system.newClient(new Random(1, "rates")), system.clientOf(0), system.clientOf(1)];
  const asked = admin.ask({ kind: "other" }, "POST", "tokens", {
    body: JSON.stringify({ name: "ann", role: "writer", quotas: { requests_per_second: perSecond } }),
  });
  await system.until(begin(asked), 30_000);
  const headers = { authorization: `Bearer ${String((await asked)?.body["token"])}` };
  const startMs = system.timeline.nowMs;
  const replies = [1, 2, 3, 4].flatMap(() =>
    users.flatMap((user) =>
      requests.map(([method, path, body]) => {
        return user.ask({ kind: "other" }, method, path, { headers, ...(body !== undefined && { body }) });
      }),
    ),
  );
  await system.until(begin(Promise.all(replies)), 30_000);
  const seconds = (system.timeline.nowMs - startMs) / 1000;
  system.close();
  const statuses = (await Promise.all(replies)).map((reply) => reply?.status ?? 0);
  const served = statuses.filter((status) => status !== 429).length;
  expect(served).toBeGreaterThanOrEqual(perSecond);
  expect(served).toBeLessThanOrEqual(perSecond * (1 + seconds));
});
