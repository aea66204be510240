/** Tests which events a node prints in Cloudflare's vitest plugin. */

import { expect, onTestFinished, test, vi } from "vitest";
import { log } from "../../../src/node/metrics/log-lines.ts";

test.each([
  ["", ["method_failed"]],
  ["durable-raft", ["role", "method_failed"]],
])("with DEBUG=%j a node in the vitest plugin prints %j", (debug, events) => {
  vi.stubEnv("DEBUG", debug);
  onTestFinished(() => void vi.unstubAllEnvs());
  using printed = vi.spyOn(console, "log").mockReturnValue();
  for (const event of ["role", "method_failed"] as const) log({ event, group: "g", node: "n1" });
  expect(printed.mock.calls).toEqual(events.map((event) => [JSON.stringify({ event, group: "g", node: "n1" })]));
});
