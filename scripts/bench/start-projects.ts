/** Makes projects as a user does, and bundles them with Wrangler. */

import { execFile } from "node:child_process";
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { promisify } from "node:util";
import { projectPath } from "../../test/harness/deployment.ts";
import type { BundledWorker } from "../../test/harness/bare-workerd.ts";
import { deleteFolder, newFolder } from "../../test/harness/scratch.ts";

export interface Project {
  readonly name: string;
  /** A GET of the path reads what this method has written. */
  readonly method: string;
  readonly path: string;
  /** @param root a built clone */
  readonly write: (folder: string, root: string) => unknown;
}

const config = { name: "app", main: "src/worker.ts", compatibility_date: "2027-01-08" };
const atRoot = { method: "POST", path: "/" };

export const emptyProject: Project = {
  ...atRoot,
  name: "empty Worker",
  write: (folder) => writeWorker(folder, 'export default { fetch: () => new Response("5") };'),
};

export const plainProject: Project = {
  ...atRoot,
  name: "plain object",
  write: (folder) =>
    writeWorker(
      folder,
      `import { DurableObject } from "cloudflare:workers";
      export class Plain extends DurableObject {
        async fetch(request) {
          if (request.method !== "GET") this.ctx.storage.kv.put("key", await request.text());
          return new Response(this.ctx.storage.kv.get("key"));
        }
      }
      export default { fetch: (request, env) => env.PLAIN.getByName("one").fetch(request) };`,
      {
        durable_objects: { bindings: [{ name: "PLAIN", class_name: "Plain" }] },
        migrations: [{ tag: "v1", new_sqlite_classes: ["Plain"] }],
      },
    ),
};

export const projects: readonly Project[] = [
  {
    name: "store of init",
    method: "PUT",
    path: "/v1/kv/key",
    write: (folder, root) => setUp(folder, root, "init", "."),
  },
  {
    ...atRoot,
    name: "application of add",
    write(folder, root) {
      writeWorker(
        folder,
        `import { connect } from "durable-raft/client";
        export default {
          async fetch(request: Request) {
            if (request.method !== "GET") await connect().put("key", await request.text());
            return new Response(await connect().getText("key"));
          },
        };\n`,
      );
      writeFile(folder, "package.json", '{ "name": "app", "type": "module" }');
      return setUp(folder, root, "add");
    },
  },
  {
    ...atRoot,
    name: "counter of the guide",
    write(folder, root) {
      const guide = readFileSync(join(root, "docs/raft/state-machines.md"), "utf8");
      for (const [, name = "", text = ""] of guide.matchAll(/Save this as `([^`]+)`:\s*```\w+\n(.*?)```/gs)) {
        writeFile(folder, name, text);
      }
    },
  },
];

export async function bundleProject({ write }: Project, root: string): Promise<BundledWorker> {
  const scratch = newFolder();
  const [folder, upload] = [join(scratch, "app"), join(scratch, "upload")];
  mkdirSync(folder);
  await write(folder, root);
  install(folder, root);
  const wrangler = join(projectPath, "node_modules/wrangler/bin/wrangler.js");
  await runNode(folder, wrangler, "deploy", "--dry-run", "--env=", "--outfile", upload);
  const worker = await readUpload(readFileSync(upload));
  deleteFolder(scratch);
  return worker;
}

/** Copies the package, because Wrangler treats the files behind a link differently. */
function install(folder: string, root: string): void {
  const packages = join(folder, "node_modules");
  for (const path of ["dist", "package.json"]) {
    cpSync(join(root, path), join(packages, "durable-raft", path), { recursive: true });
  }
  const { dependencies } = JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as { dependencies: object };
  for (const name of Object.keys(dependencies)) symlinkSync(join(root, "node_modules", name), join(packages, name));
}

interface Metadata {
  readonly main_module: string;
  readonly compatibility_date: string;
  readonly compatibility_flags?: readonly string[];
  readonly bindings: readonly { name: string; type: string; text?: string; json?: unknown; class_name: string }[];
}

const moduleTypes: Readonly<Record<string, string>> = {
  "application/javascript+module": "esModule",
  "application/octet-stream": "data",
  "text/plain": "text",
};

/** Reads the form that Wrangler would send to Cloudflare. */
async function readUpload(bytes: Buffer): Promise<BundledWorker> {
  const headers = {
    "content-type": `multipart/form-data; boundary=${bytes.toString("utf8", 2, bytes.indexOf("\r\n"))}`,
  };
  const form = await new Response(bytes, { headers }).formData();
  const { main_module: main, bindings, ...metadata } = JSON.parse(form.get("metadata") as string) as Metadata;
  const modules = [];
  for (const name of new Set([main, ...form.keys()])) {
    const file = form.get(name) as File;
    const type = moduleTypes[file.type];
    if (type !== undefined) modules.push({ name, type, content: await file.bytes() });
  }
  // Bare workerd has no bucket, which the backup plan needs.
  const variables = bindings.filter(
    ({ type, name }) => /^(?:json|plain_text)$/.test(type) && name !== "RAFT_BACKUP_PLAN",
  );
  const classes = bindings.filter(({ type }) => type === "durable_object_namespace");
  return {
    modules,
    compatibilityDate: metadata.compatibility_date,
    compatibilityFlags: metadata.compatibility_flags ?? [],
    variables: {
      ...Object.fromEntries(variables.map(({ name, text, json }) => [name, text ?? json])),
      RAFT_OPEN: "loopback",
    },
    classes: Object.fromEntries(classes.map(({ name, class_name }) => [name, class_name])),
  };
}

function setUp(folder: string, root: string, ...words: string[]): Promise<unknown> {
  return runNode(folder, join(root, "dist/raftctl.cjs"), ...words, "--yes", "--regions", "europe", "--from", root);
}

function runNode(cwd: string, ...words: string[]): Promise<unknown> {
  const env = { ...process.env, WRANGLER_SEND_METRICS: "false", WRANGLER_LOG_PATH: dirname(cwd) };
  return promisify(execFile)(process.execPath, words, { cwd, env });
}

function writeWorker(folder: string, source: string, settings: object = {}): void {
  writeFile(folder, "wrangler.jsonc", JSON.stringify({ ...config, ...settings }));
  writeFile(folder, config.main, source);
}

function writeFile(folder: string, name: string, text: string): void {
  mkdirSync(dirname(join(folder, name)), { recursive: true });
  writeFileSync(join(folder, name), text);
}
