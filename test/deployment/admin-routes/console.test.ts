/** Tests the addresses in the console's page. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { consolePolicy, labPath } from "../../../src/deployment/admin-routes/console.ts";
import { TestWorker } from "../../group/test-worker.ts";
import { projectPath } from "../../harness/source-tree.ts";

test("the page finds its script behind a proxy that removes a prefix", async () => {
  const html = readFileSync(join(projectPath, "src/tools/console/index.html"), "utf8");
  const assets = { fetch: async () => new Response(html, { headers: { "content-type": "text/html" } }) };
  const worker = new TestWorker(undefined, { RAFT_CONSOLE: assets as never });
  const page = await worker.send("GET", "/", { headers: { accept: "text/html" } });
  const [, script = ""] = /src="(.*?)"/.exec(await page.text()) ?? [];
  expect(new URL(script, "http://localhost/raft/").pathname).toBe("/raft/console/app.js");
});

test("only the laboratory may run inline code, and it is served unchanged, since its own policy has the code's hash", async () => {
  const html = '<script>"/console/"</script>';
  const headers = { "content-type": "text/html", "content-security-policy": consolePolicy };
  const worker = new TestWorker(undefined, {
    RAFT_CONSOLE: { fetch: async () => new Response(html, { headers }) } as never,
  });
  const lab = await worker.send("GET", labPath);
  expect(lab.headers.get("content-security-policy")).toBe("frame-ancestors 'none'");
  expect(await lab.text()).toBe(html);
  for (const path of ["/console/", `${labPath}other`]) {
    expect((await worker.send("GET", path)).headers.get("content-security-policy")).toBe(consolePolicy);
  }
});
