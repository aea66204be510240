/** Tests what the package makes each new isolate load and run. */

import { compileFunction } from "node:vm";
import { build } from "esbuild";
import { expect, test } from "vitest";
import { projectPath } from "./support/source-tree.ts";

const whole = 'export * from "durable-raft"; export * from "durable-raft/client";';

async function bundle(contents: string): Promise<{ script: string; folders: Set<string> }> {
  const { outputFiles, metafile } = await build({
    absWorkingDir: projectPath,
    stdin: { contents, resolveDir: projectPath },
    alias: { "durable-raft": "./src" },
    external: ["cloudflare:*"],
    bundle: true,
    format: "cjs",
    write: false,
    metafile: true,
  });
  const inputs = Object.values(metafile.outputs).flatMap((output) => Object.entries(output.inputs));
  const paths = inputs.filter(([, { bytesInOutput }]) => bytesInOutput > 0).map(([path]) => path);
  return { script: outputFiles[0]?.text ?? "", folders: new Set(paths.map((path) => path.split("/", 2).join("/"))) };
}

test("a Worker that uses only the binding bundles neither etcd's API, backups nor replicated classes", async () => {
  const optional = ["src/etcd", "src/backup", "src/replicated", "node_modules/jose"];
  const all = await bundle(whole);
  expect(optional.filter((folder) => all.folders.has(folder))).toEqual(optional);
  const { folders } = await bundle(`
    import { connect } from "durable-raft/client";
    export { KeyValueNode, Raft } from "durable-raft";
    export default { fetch: async (_, env) => Response.json(await connect(env.RAFT).get("key")) };`);
  expect(optional.filter((folder) => folders.has(folder))).toEqual([]);
});

// For the stack trace of such an error, V8 parses the whole script again (workerd 1.20261217).
test("no error is constructed while the script loads", async () => {
  const { script } = await bundle(`${whole} import { createApp } from "durable-raft"; createApp();`);
  const messages: unknown[] = [];
  class Recorded extends Error {
    constructor(message?: string) {
      super(message);
      messages.push(message);
    }
  }
  const errors = ["Error", "TypeError", "RangeError", "SyntaxError", "DOMException"];
  const load = compileFunction(`${script}; new Error("loaded");`, ["module", "require", ...errors]);
  const platform = { DurableObject: Object, WorkerEntrypoint: Object, RpcTarget: Object, env: {} };
  load.call(undefined, {}, () => platform, ...errors.map(() => Recorded));
  expect(messages).toEqual(["loaded"]);
});
