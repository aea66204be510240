/** Tests the adapters with the real packages that they are for, in a new project. */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { build } from "esbuild";
import { afterAll, beforeAll, describe, expect, test, type TestContext } from "vitest";
import { type LocalCluster, startTestCluster } from "../../../harness/test-cluster.ts";
import { CommandError, Project } from "../../../harness/npm-project.ts";
import { exampleHost, patternOf, readBlocks } from "../../../harness/examples.ts";
import { projectPath } from "../../../harness/source-tree.ts";

let folder: string;
let project: Project;
let cluster: LocalCluster;
/** Without a registry there is nothing to test with. */
let isInstalled = true;

const modules = {
  client: "client/index",
  unstorage: "client/adapters/unstorage",
  "better-auth": "client/adapters/better-auth",
};

beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), "durable-raft-adapters-"));
  project = new Project(join(folder, "project"));
  project.write("package.json", JSON.stringify({ private: true, type: "module" }));
  try {
    await project.run("npm view unstorage version --fetch-retries=0", 30_000);
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
    isInstalled = false;
    return;
  }
  await project.run("npm install --no-audit --no-fund unstorage@1.17 better-auth@1.7");
  const exports = Object.fromEntries(Object.keys(modules).map((name) => [`./${name}`, `./${name}.js`]));
  project.write("node_modules/durable-raft/package.json", JSON.stringify({ type: "module", exports }));
  await build({
    absWorkingDir: projectPath,
    entryPoints: Object.entries(modules).map(([out, path]) => ({ in: `src/${path}.ts`, out })),
    outdir: join(project.folder, "node_modules/durable-raft"),
    bundle: true,
    format: "esm",
  });
  cluster = await startTestCluster();
}, 300_000);

afterAll(async () => {
  if (isInstalled) await cluster.stop();
  rmSync(folder, { recursive: true, force: true });
});

async function run({ skip }: TestContext, program: string): Promise<string> {
  if (!isInstalled) skip("no package registry can be reached");
  project.write("program.js", program.replaceAll(exampleHost, cluster.url.host));
  return (await project.run(`'${process.execPath}' program.js`, 240_000)).trim();
}

describe("unstorage", () => {
  test("the example prints what the page shows", async (context) => {
    const [example] = readBlocks("docs/build/adapters.md").filter(({ text }) => text.includes("createStorage"));
    const program = example?.text ?? "";
    const expected = [...program.matchAll(/\/\/ (.+)$/gm)].map(([, line]) => line);
    expect(expected.length).toBe(2);
    // The change arrives a moment later, and then the program ends.
    const counting = "let lines = 0; const { log } = console; console.log = (...words) => (lines += 1, log(...words));";
    const ending = "while (lines < 2) await new Promise((resolve) => setTimeout(resolve, 10)); stop();";
    expect(await run(context, `${counting}${program}${ending}`)).toMatch(patternOf(expected.join("\n")));
  });

  test("the driver passes what other drivers pass", async (context) => {
    const output = await run(
      context,
      `import assert from "node:assert/strict";
      import { createStorage, prefixStorage } from "unstorage";
      import raftDriver from "durable-raft/unstorage";
      const storage = createStorage({ driver: raftDriver({ url: "http://${exampleHost}", base: "driver:" }) });
      const outside = createStorage({ driver: raftDriver({ url: "http://${exampleHost}" }) });
      await outside.setItem("other", 1);

      await storage.setItem("s1:a", "test_data");
      await storage.setItem("s2:a", "test_data");
      await storage.setItem("s3:a?q=1", "test_data");
      assert.equal(await storage.hasItem("s1:a"), true);
      assert.equal(await storage.hasItem("s1:b"), false);
      assert.equal(await storage.getItem("s1:a"), "test_data");
      assert.equal(await storage.getItem("s3:a?q=1"), "test_data");
      assert.equal(await storage.getItem("none"), null);
      assert.deepEqual((await storage.getKeys()).sort(), ["s1:a", "s2:a", "s3:a"]);
      assert.deepEqual(await storage.getKeys("s1"), ["s1:a"]);
      assert.deepEqual(await prefixStorage(storage, "s2").getKeys(), ["a"]);

      await storage.setItem("object", { json: "works" });
      assert.deepEqual(await storage.getItem("object"), { json: "works" });
      await storage.setItems([{ key: "t:1", value: 1 }, { key: "t:2", value: "2" }]);
      assert.deepEqual(await storage.getItems(["t:1", "t:2", "t:3"]), [
        { key: "t:1", value: 1 }, { key: "t:2", value: 2 }, { key: "t:3", value: null },
      ]);
      const bytes = new Uint8Array([0, 255, 7]);
      await storage.setItemRaw("raw", bytes);
      assert.deepEqual(new Uint8Array(await storage.getItemRaw("raw")), bytes);

      await storage.setItem("once", "first", { ifAbsent: true });
      await assert.rejects(storage.setItem("once", "second", { ifAbsent: true }), { code: "precondition_failed" });
      assert.equal(await storage.getItem("once"), "first");
      await storage.setItem("short", "x", { ttl: 1 });
      while ((await storage.getItem("short")) !== null) await new Promise((resolve) => setTimeout(resolve, 50));
      await storage.setItem("long", "x", { ttl: 3600 });
      assert.equal(await storage.getItem("long"), "x");

      await storage.removeItem("s1:a");
      assert.equal(await storage.hasItem("s1:a"), false);
      await storage.clear();
      assert.deepEqual(await storage.getKeys(), []);
      assert.equal(await outside.getItem("other"), 1);
      console.log("passed");`,
    );
    expect(output).toBe("passed");
  });
});

test("Better Auth has its sessions, verifications and rate limits in the store", async (context) => {
  const output = await run(
    context,
    `import assert from "node:assert/strict";
    import { betterAuth } from "better-auth";
    import { memoryAdapter } from "better-auth/adapters/memory";
    import { connect } from "durable-raft/client";
    import { raftStorage } from "durable-raft/better-auth";
    const url = "http://${exampleHost}";
    const storage = raftStorage(connect({ url }));

    // Two servers, which share the users and the store.
    const users = { user: [], account: [], session: [], verification: [] };
    const server = () => betterAuth({
      baseURL: "http://auth.example",
      secret: "a secret of this test with enough characters",
      database: memoryAdapter(users),
      secondaryStorage: raftStorage(connect({ url })),
      rateLimit: { enabled: true, storage: "secondary-storage", window: 3600, max: 20 },
      emailAndPassword: { enabled: true },
      advanced: { ipAddress: { ipAddressHeaders: ["x-client"] } },
    });
    const [one, other] = [server(), server()];
    const call = (auth, path, body, headers = {}) => auth.handler(new Request("http://auth.example/api/auth" + path, {
      method: body === undefined ? "GET" : "POST",
      headers: { "content-type": "application/json", origin: "http://auth.example", ...headers },
      ...(body !== undefined && { body: JSON.stringify(body) }),
    }));

    const signUp = await call(one, "/sign-up/email", { email: "ada@example.com", password: "correct horse", name: "Ada" });
    assert.equal(signUp.status, 200, await signUp.clone().text());
    const cookie = signUp.headers.getSetCookie().map((line) => line.split(";")[0]).join("; ");
    const session = async (auth) => (await (await call(auth, "/get-session", undefined, { cookie })).json())?.user?.name;
    assert.equal(await session(one), "Ada");
    assert.equal(await session(other), "Ada");
    assert.equal(users.session.length, 0);
    assert.equal((await call(other, "/sign-out", {}, { cookie })).status, 200);
    assert.equal(await session(one), undefined);

    await storage.set("code", "1234", 3600);
    const taken = await Promise.all(Array.from({ length: 8 }, () => storage.getAndDelete("code")));
    assert.deepEqual(taken.filter((value) => value !== null), ["1234"]);
    const counts = await Promise.all(Array.from({ length: 8 }, () => storage.increment("counter", 3600)));
    assert.deepEqual(counts.sort(), [1, 2, 3, 4, 5, 6, 7, 8]);
    // A counter expires although it is incremented all the time.
    await storage.increment("brief", 1);
    while ((await storage.increment("brief", 1)) !== 1) await new Promise((resolve) => setTimeout(resolve, 50));

    const statuses = await Promise.all(Array.from({ length: 30 }, async (_, at) =>
      (await call(at % 2 === 0 ? one : other, "/ok", undefined, { "x-client": "192.0.2.7" })).status));
    assert.deepEqual([200, 429].map((status) => statuses.filter((one) => one === status).length), [20, 10]);
    console.log("passed");`,
  );
  expect(output.split("\n").at(-1)).toBe("passed");
});
