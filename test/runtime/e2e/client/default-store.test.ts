/** Tests which store `connect` finds in workerd, with stand-ins that refuse each call with their own name. */

import { afterAll, expect, test } from "vitest";
import { bundle } from "../../../../src/tools/local/bundle.ts";
import { type LocalWorker, startWorkers } from "../../../../src/tools/local/local-worker.ts";
import { projectPath } from "../../../harness/source-tree.ts";

async function scriptOf(exported: string, mode = "production"): Promise<string> {
  const contents = `
    import { env, WorkerEntrypoint } from "cloudflare:workers";
    import { connect } from "./src/client/index.ts";
    const refuse = (message) => Response.json({ error: { code: "reached", message, ambiguous: false } }, { status: 400 });
    globalThis.fetch = async (url) => refuse(url);
    export class ${exported} extends WorkerEntrypoint {
      fetch() { return refuse(env.NAME); }
    }
    const raft = connect();
    const calls = {
      put: () => raft.put("a", "1"),
      watch: () => raft.watch({ all: true }),
      stream: () => connect({ stream: true }).put("a", "1"),
      partition: () => connect({ partitions: 1 }).partition("a").get("a"),
      binding: async () => connect(env.MISSING).get("a"),
      url: async () => connect({ url: env.MISSING }).get("a"),
      token: () => connect({ token: "reader" }).get("a"),
    };
    export default { fetch: async ({ url }) => new Response(await calls[url.split("/").pop()]().catch((error) => error.message)) };`;
  const define = { "process.env.NODE_ENV": JSON.stringify(mode) };
  return (await bundle({ stdin: { contents, resolveDir: projectPath }, define })).script;
}

const script = await scriptOf("Raft");
const services = { RAFT: { worker: "shop", exportName: "Raft" } };
const workers: Record<string, Partial<LocalWorker>> = {
  shop: {},
  copy: {},
  bound: { services },
  oldest: { services, compatibilityDate: "2021-11-03" },
  old: { compatibilityDate: "2024-10-14" },
  empty: { script: await scriptOf("Other") },
  developed: { script: await scriptOf("Other", "development") },
};
const runtime = await startWorkers(
  Object.entries(workers).map(([name, own]) => {
    return { name, entry: "", script, compatibilityDate: "2026-10-01", variables: { NAME: name }, ...own };
  }),
);
afterAll(() => runtime.dispose());

async function outcomeOf(worker: string, call: string): Promise<string> {
  return await (await fetch(new URL(call, await runtime.unsafeGetDirectURL(worker)))).text();
}

const calls = ["put", "watch", "stream", "partition"];

test.each(["shop", "copy", "old"])("the Worker %s reaches its own store without a binding", async (worker) => {
  for (const call of calls) expect(await outcomeOf(worker, call)).toBe(`reached: ${worker}`);
});

test.each(["bound", "oldest"])("the Worker %s prefers its binding RAFT to its own export", async (worker) => {
  expect(await outcomeOf(worker, "put")).toBe("reached: shop");
});

test("a deployed Worker without a store names what is missing", async () => {
  for (const call of calls) expect(await outcomeOf("empty", call)).toMatch(/^invalid_parameter: .*nor an export Raft/);
});

test.each(["binding", "url", "token"])(
  "a %s without a store reaches neither the Worker's own nor localhost",
  async (call) => {
    expect(await outcomeOf("shop", call)).toMatch(/^invalid_parameter: .*`url`/);
  },
);

test("a Worker without a store calls the default address in development", async () => {
  expect(await outcomeOf("developed", "put")).toContain("reached: http://localhost:8787/v1/");
  expect(await outcomeOf("developed", "partition")).toContain(
    "reached: http://localhost:8787/v1/groups/default._p1.0/",
  );
});
