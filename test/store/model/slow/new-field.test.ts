/**
 * Adds fields to a copy of the source, and expects the compiler to name them at each interface.
 *
 * An interface may follow from another one, so each kind gets three fields, as if at three steps of "Add a field":
 * `putInModel` is only in the model, `putInApi` also has a name in the HTTP API, and `putInClient` is an option of the client.
 */

import { spawnSync } from "node:child_process";
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { projectPath } from "../../../harness/source-tree.ts";

const writes = ["put", "delete", "increment"];
const operations = [...writes, "get", "txn", "compare"];
const leases = ["leaseGrant", "leaseRevoke", "leaseKeepAlive"];
const commands = [...leases, "limit", "waiter", "compact", "sessionOpen", "trimSessions"];

const doors: readonly (readonly [path: string, step: string, kinds: readonly string[]])[] = [
  ["src/store/http/accepted.ts", "InModel", [...operations, ...commands, "limits"]],
  ["src/store/http/operations.ts", "InModel", [...operations, "limits"]],
  ["src/store/http/routes/kv.ts", "InModel", [...writes, "get", "limits"]],
  ["src/store/binding/writing.ts", "InModel", [...writes, "limits"]],
  ["src/store/http/openapi/txn.ts", "InApi", operations],
  ["src/store/http/openapi/kv.ts", "InApi", [...writes, "get"]],
  // It checks the client's types, which can't import those of the store.
  ["src/store/binding/rest-names.ts", "InApi", [...operations, ...commands]],
  ["src/client/keys/writing.ts", "InClient", writes],
  ["src/client/transactions/drafts.ts", "InClient", ["put", "increment"]],
  ["src/client/base/sum-facts.ts", "InClient", ["increment"]],
  ["src/tools/cli/commands/write.ts", "InClient", writes],
  // etcd has no increment, so the whole operation is refused.
  ["src/tools/cli/etcd/messages.ts", "InClient", operations.filter((kind) => kind !== "increment")],
];

/** The text after which a field of each kind can be declared. */
const inModel: Readonly<Record<string, string>> = {
  ...Object.fromEntries([...operations, ...commands].map((kind) => [kind, `readonly kind: "${kind}";`])),
  get: 'readonly kind: "range";',
  compare: "export type Compare = KeySpan & {",
  limits: "export interface IncrementLimits {",
};
const inClient = {
  put: "export interface PutOptions extends WriteOptions, Conditions, Lifetime {",
  delete: "readonly delete: Span & {",
  increment: "export interface IncrementLimits {",
  get: "export interface RangeOptions {",
  txn: "export interface Txn {",
  compare: "readonly exists: boolean;",
};

let folder: string;
let complaints: readonly string[];

function insert(path: string, after: string, text: string): void {
  const source = readFileSync(join(folder, path), "utf8");
  expect(source.includes(after), `${path} has ${after}`).toBe(true);
  writeFileSync(join(folder, path), source.replace(after, `${after} ${text}`));
}

beforeAll(() => {
  folder = mkdtempSync(join(tmpdir(), "durable-raft-field-"));
  for (const path of ["src", "package.json", "tsconfig.json", "tsconfig.tools.json"]) {
    cpSync(join(projectPath, path), join(folder, path), { recursive: true });
  }
  symlinkSync(join(projectPath, "node_modules"), join(folder, "node_modules"), "junction");
  for (const [kind, after] of Object.entries(inModel)) {
    insert("src/store/model/model.ts", after, `readonly ${kind}InModel?: number; readonly ${kind}InApi?: number;`);
  }
  const row = (kind: string): string => `${kind}InApi: ["${kind}InApi"],`;
  for (const kind of [...operations, ...commands]) insert("src/store/http/accepted.ts", `\n  ${kind}: {`, row(kind));
  for (const kind of [...writes, "get"]) insert("src/store/http/routes/kv.ts", `\n  ${kind}: {`, row(kind));
  for (const [kind, after] of Object.entries(inClient)) {
    insert("src/client/base/types.ts", after, `readonly ${kind}InClient?: number;`);
  }
  const project = { extends: "./tsconfig.tools.json", include: [], files: doors.map(([path]) => path) };
  writeFileSync(join(folder, "doors.json"), JSON.stringify(project));
  const compiler = join(projectPath, "node_modules/typescript/bin/tsc");
  const words = [compiler, "--pretty", "false", "--noErrorTruncation", "-p", "doors.json"];
  complaints = spawnSync(process.execPath, words, { cwd: folder, encoding: "utf8" }).stdout.split(/\n(?! )/);
});

afterAll(() => rmSync(folder, { recursive: true }));

test.each(doors)("%s does not compile without a row for a new field", (path, step, kinds) => {
  const text = complaints.filter((complaint) => complaint.startsWith(`${path}(`)).join("\n");
  expect(kinds.filter((kind) => !text.includes(kind + step))).toEqual([]);
});
