/** Tests that `raftctl report` works in an outage, and writes nothing private. */

import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { beforeEach, expect, test, vi } from "vitest";
import { createProgram } from "../../../src/tools/cli/program.ts";
import { Output } from "../../../src/tools/cli/terminal/output.ts";
import { RaftAdmin } from "../../../src/client/index.ts";
import { TestClient } from "../../store/http/client.ts";

const token = "private-token-of-the-deployment-0123456789";
const settings = {
  API_TOKEN: token,
  RAFT_ALERT_WEBHOOK: "https://hooks.test/private",
  RAFT_TOKEN: "private",
  RAFT_MISSPELLED: "private",
  RAFT_HISTORY: { keepRevisions: 5000 },
};
let server: TestClient;
let file: string;

beforeEach(() => {
  const folder = mkdtempSync(join(tmpdir(), "raft-report-"));
  file = join(folder, "report.json");
  server = new TestClient(undefined, settings);
  vi.spyOn(globalThis, "fetch").mockImplementation((url, init) => server.send("GET", url as string, init));
  vi.spyOn(console, "log").mockReturnValue();
  vi.spyOn(Output.prototype, "note").mockReturnValue();
  vi.spyOn(Output.prototype, "line").mockResolvedValue();
  return () => {
    vi.restoreAllMocks();
    rmSync(folder, { recursive: true });
  };
});

async function report(...flags: string[]): Promise<unknown> {
  await createProgram().parseAsync(["report", file, "--url", "https://private.test", "--token", token, ...flags], {
    from: "user",
  });
  const text = readFileSync(file, "utf8");
  expect(text).not.toContain("private");
  return JSON.parse(text);
}

test("a report has versions, settings and status, and no key, value, secret or address", async () => {
  const written = await server.put("/v1/kv/private-key", "private-value", { authorization: `Bearer ${token}` });
  expect(written.ok).toBe(true);
  expect(await report()).toMatchObject({
    raftctl: { node: process.version },
    worker: { settings: { API_TOKEN: "(set)", RAFT_MISSPELLED: "(set)", RAFT_HISTORY: { keepRevisions: 5000 } } },
    status: { leader: "n1" },
  });
  await expect(report()).rejects.toThrow("already exists");
});

test("a report omits the error of a paused node, which can quote data", async () => {
  const nodes = [{ paused: { reason: "private", entry: 7 } }];
  const health = { findings: [{ code: "node_paused", text: "n1 is paused: private" }] };
  vi.spyOn(RaftAdmin.prototype, "status").mockResolvedValue({ nodes, health } as never);
  expect(await report()).toMatchObject({
    status: { nodes: [{ paused: { entry: 7 } }], health: { findings: [{ code: "node_paused" }] } },
  });
});

test("while all nodes are down, a report has the settings and shows the nodes as unreachable", async () => {
  const ids = ["n1", "n2", "n3"];
  for (const group of ["default", "_system"]) {
    for (const id of ids) server.nodes.group(group).faults.set(id, () => Promise.reject(new Error("private")));
  }
  expect(await report("--timeout", "2s")).toMatchObject({
    worker: { settings: { API_TOKEN: "(set)" } },
    status: { nodes: ids.map((id) => ({ id, reachable: false })) },
  });
});

test("without a server, a report says which parts are missing", async () => {
  vi.mocked(fetch).mockRejectedValue(new TypeError("fetch failed", { cause: { code: "ECONNREFUSED" } }));
  expect(await report()).toMatchObject({ worker: { error: "unreachable" }, status: { error: "unreachable" } });
});
