/** etcd's users of a deleted group, which isolates remember for a while. */

import { expect, onTestFinished, test } from "vitest";
import { deployedProtocol } from "../../../src/support/settings/timing.ts";
import { maxRecordAgeMs } from "../../../src/store/service/system/record-cache.ts";
import { drawSettings } from "./settings.ts";
import { SimulatedSystem } from "./simulated-system.ts";
import { begin } from "./steps/step-kind.ts";
import { TraceHash } from "./trace-hash.ts";

test.each([
  { hasUsers: true, laterMs: 0, waits: true },
  { hasUsers: true, laterMs: maxRecordAgeMs, waits: false },
  { hasUsers: false, laterMs: 0, waits: false },
])("a successor begins when no isolate knows them any more: %j", async ({ hasUsers, laterMs, waits }) => {
  const timing = { ...deployedProtocol, heartbeatMs: 50, electionMinMs: 150, electionMaxMs: 300, idleAfterMs: 400 };
  const network = { latencyMs: 2, jitterMs: 1, slowShare: 0 };
  const members = [{ id: "n1", role: "voter" }] as const;
  const system = new SimulatedSystem({ ...drawSettings(1), members, timing, network }, new TraceHash());
  onTestFinished(() => system.close());
  const send = (method: string, path: string, body = "") =>
    system.clientOf(0).ask({ kind: "other" }, method, `groups/t${path}`, { body });
  const succeed = async (asked: ReturnType<typeof send>): Promise<void> => {
    await system.until(begin(asked), 60_000);
    expect(await asked).toMatchObject({ status: 200 });
  };
  await succeed(send("PUT", ""));
  if (hasUsers) await succeed(send("POST", "/v3/auth/user/add", '{"name":"ann","options":{"no_password":true}}'));
  await succeed(send("DELETE", "?confirm=t"));
  await system.pass(laterMs);
  const creation = send("PUT", "?recreate=true");
  expect(await system.until(begin(creation), maxRecordAgeMs - 500)).toBe(!waits);
  await succeed(creation);
});
