/** Compiles each example of the generated reference as a file of a new project. */

import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { resolve } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { exportPages, readBlocks } from "../../../harness/examples.ts";
import { compileInNewProject } from "../../../harness/page-programs.ts";
import { projectPath } from "../../../harness/source-tree.ts";

/** The names that the pages introduce above their examples. */
const introduced = `
declare const raft: import("durable-raft/client").RaftClient;
declare const connect: typeof import("durable-raft/client").connect;
declare const sql: import("durable-raft").Sql;
declare const env: import("durable-raft").Env & {
  readonly BACKUPS: R2Bucket;
  readonly CART: DurableObjectNamespace<import("durable-raft").Replicated & { add(sku: string): void }>;
  readonly COUNTER: DurableObjectNamespace;
  readonly OLD_CART: DurableObjectNamespace;
};
`;

test("each example of the reference compiles, and a wrong one does not", async () => {
  // Inside the repository, so that an example finds Hono, Zod and Vitest.
  mkdirSync(resolve(projectPath, ".wrangler"), { recursive: true });
  const folder = mkdtempSync(resolve(projectPath, ".wrangler/reference-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const examples = exportPages.flatMap((page) =>
    readBlocks(page).map(({ line, text }) => [`src/${page}-${line}.ts`, `${text}export {};\n`] as const),
  );
  expect(examples.length).toBeGreaterThan(100);
  const complaints = await compileInNewProject(folder, {
    ...Object.fromEntries(examples),
    "src/introduced.d.ts": introduced,
    "src/wrong.ts": 'await raft.put("a", "b", { ttl: 1 });\nexport {};\n',
  });
  expect(complaints).toEqual([expect.stringMatching(/^src\/wrong\.ts/)]);
});
