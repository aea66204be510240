/** Tests what the package makes each new isolate load and run. */

import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { compileFunction } from "node:vm";
import { build } from "esbuild";
import { expect, test, vi } from "vitest";
import { createApp } from "../src/deployment/app.ts";
import { projectPath } from "./harness/source-tree.ts";

const whole = 'export * from "durable-raft"; export * from "durable-raft/client";';

async function bundle(contents: string): Promise<{ script: string; paths: string[] }> {
  const { outputFiles, metafile } = await build({
    absWorkingDir: projectPath,
    stdin: { contents, resolveDir: projectPath, loader: "ts" },
    alias: { "durable-raft": "./src" },
    external: ["cloudflare:*"],
    bundle: true,
    format: "cjs",
    write: false,
    metafile: true,
  });
  const inputs = Object.values(metafile.outputs).flatMap((output) => Object.entries(output.inputs));
  const paths = inputs.filter(([, { bytesInOutput }]) => bytesInOutput > 0).map(([path]) => path);
  return { script: outputFiles[0]?.text ?? "", paths };
}

const createsApp = `${whole} import { createApp } from "durable-raft"; createApp();`;
const all = await bundle(createsApp);

const usesBinding = `
  import { connect } from "durable-raft/client";
  export { KeyValueNode, Raft } from "durable-raft";
  export default { fetch: async (_, env) => Response.json(await connect(env.RAFT).get("key")) };`;

const guide = readFileSync(join(projectPath, "docs/raft/state-machines.md"), "utf8");
const counter = /Save this as `src\/worker.ts`:\s*```ts\n(.*?)```/s.exec(guide)?.[1] ?? "";

test.each([
  [
    "only the binding",
    [
      "src/store/etcd/",
      "src/store/backup/",
      "src/classes/",
      "src/machines/",
      "src/store/http/openapi/",
      "src/deployment/",
      "node_modules/jose/",
    ],
    usesBinding,
  ],
  [
    "the guide's counter",
    ["src/store/", "src/classes/", "src/client/", "src/deployment/", "node_modules/hono/"],
    counter,
  ],
])("a Worker that uses %s bundles nothing of %j", async (_, unused, worker) => {
  const own = await bundle(worker);
  expect(own.paths).toContain("src/raft/raft.ts");
  expect(unused.filter((start) => !all.paths.some((path) => path.startsWith(start)))).toEqual([]);
  expect(own.paths.filter((path) => unused.some((start) => path.startsWith(start)))).toEqual([]);
});

function load(script: string, globals: Readonly<Record<string, unknown>>): void {
  const platform = { DurableObject: Object, WorkerEntrypoint: Object, RpcTarget: Object, env: {} };
  const run = compileFunction(script, ["module", "require", ...Object.keys(globals)]);
  run.call(undefined, {}, () => platform, ...Object.values(globals));
}

/** Loads a script in a new process. Returns the globals that it has changed, with their members and those of their prototypes. */
function changedGlobals(script: string): string[] {
  const input = `
    const membersOf = (name, owner) =>
      Object.entries(Object.getOwnPropertyDescriptors(Object(owner))).map(([key, one]) => [name + key, one.value ?? one.get]);
    const roots = [...Object.getOwnPropertyNames(globalThis), "Intl.DateTimeFormat"].filter((name) => !/^(process|\\w+Storage)$/.test(name));
    const read = () => new Map(roots.flatMap((name) => {
      const value = name.split(".").reduce((owner, key) => owner[key], globalThis);
      return [[name, value], ...[value?.prototype ?? Object.getPrototypeOf(Object(value)), value].flatMap((owner) => membersOf(name + ".", owner))];
    }));
    // Node defines some globals at their first use.
    const before = read() && read();
    const platform = { DurableObject: Object, WorkerEntrypoint: Object, RpcTarget: Object, env: {} };
    new Function("module", "require", ${JSON.stringify(script)})({}, () => platform);
    console.log(JSON.stringify([...read()].flatMap(([name, value]) => (Object.is(before.get(name), value) ? [] : name))));`;
  return JSON.parse(execFileSync(process.execPath, ["--no-warnings"], { input, encoding: "utf8" })) as string[];
}

test("a Worker with only the store wraps no global, unlike one with a state machine", async () => {
  const store = await bundle('export * from "./src/worker.ts"; export { default } from "./src/worker.ts";');
  expect(changedGlobals(store.script)).toEqual([]);
  const wrapped = ["Date.now", "Math.random", "crypto.randomUUID", "crypto.subtle", "Intl.DateTimeFormat.format"];
  expect(changedGlobals((await bundle(counter)).script)).toEqual(expect.arrayContaining(wrapped));
});

test("the OpenAPI document is not built while the script loads", () => {
  const { script } = all;
  const marked = script.replace('summary: "Reads one key."', "summary: onBuild()");
  expect(marked.length).not.toBe(script.length);
  const onBuild = vi.fn<() => void>();
  load(marked, { onBuild });
  expect(onBuild).not.toHaveBeenCalled();
});

// esbuild can't remove the unused parts of such a module, and V8 parses its body twice.
test("no module of the package is wrapped for a dynamic import, except the one that names jose's parts", () => {
  const { script } = all;
  const wrapped = Array.from(script.matchAll(/__esm\(\{\s*"(src\/[^"]*)"/g), ([, path]) => path);
  expect(wrapped).toEqual(["src/store/http/auth/jose.ts"]);
});

test("the app adds one route for each path, whatever its methods", () => {
  const paths = createApp().routes.flatMap(({ path }) => (path.startsWith("/v1/") ? path : []));
  expect(paths.length).toBeGreaterThan(100);
  // etcd's API and the store's both have this path.
  expect(paths.filter((path, at) => paths.indexOf(path) !== at)).toEqual(["/v1/groups/:group/watch"]);
});

// Its first use makes workerd load 390 kB of Node's modules. Replicated classes need one of those.
test("the store reads `process` only in the vitest plugin, and for a transaction or a lock of the client", async () => {
  const { paths, script } = await bundle(
    `${usesBinding} export { createApp, raftGroup, scheduled } from "durable-raft";`,
  );
  // Bundlers replace `process.env.NODE_ENV`.
  const readsProcess = (path: string): boolean =>
    /^(?! *(?:\/?\*|\/\/)).*(?:\bprocess\??\.(?!env\.NODE_ENV)\w|\{ process\b)/m.test(
      readFileSync(join(projectPath, path), "utf8"),
    );
  expect(paths.filter((path) => path !== "<stdin>" && readsProcess(path))).toEqual([
    "src/support/platform/node-compat.ts",
    "src/node/metrics/log-lines.ts",
  ]);
  expect(script).not.toMatch(/^(?:var|const) \w+ = (?:\/\*.*\*\/ )?findAsyncHooks\(/m);
});

// For the stack trace of such an error, V8 parses the whole script again (workerd 1.20261217).
test("no error is constructed while the script loads", () => {
  const { script } = all;
  const messages: unknown[] = [];
  class Recorded extends Error {
    constructor(message?: string) {
      super(message);
      messages.push(message);
    }
  }
  const errors = ["Error", "TypeError", "RangeError", "SyntaxError", "DOMException"];
  load(`${script}; new Error("loaded");`, Object.fromEntries(errors.map((name) => [name, Recorded])));
  expect(messages).toEqual(["loaded"]);
});
