/** Tests the documentation: runs its examples and compiles its programs. */

import { execFile, spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { promisify } from "node:util";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { type LocalCluster, startProjectCluster } from "../../../harness/project-cluster.ts";
import {
  bindingProgram,
  type Block,
  clientPrograms,
  type Example,
  exampleHost,
  pages,
  patternOf,
  readBlocks,
  readExamples,
} from "../../../harness/examples.ts";
import { isLong } from "../../../harness/extent.ts";
import { compileFolder, compileInNewProject } from "../../../harness/page-programs.ts";
import { buildRaftctl } from "../../../harness/raftctl.ts";
import { recipeFiles, recipeModules } from "../../../harness/recipes.ts";
import { projectPath } from "../../../harness/source-tree.ts";

let folder: string;
/** Serves the examples of all pages, because readers come from other pages. */
let store: LocalCluster | undefined;
/** The programs of all pages, each with the name of its folder. */
const programNames = new Map<Block, string>();
/** What the compiler has printed for them. */
let complaints: readonly string[];

beforeAll(async () => {
  // Inside the project, so that the compiler finds its types.
  mkdirSync(resolve(projectPath, ".wrangler"), { recursive: true });
  folder = mkdtempSync(resolve(projectPath, ".wrangler/readme-"));
  buildRaftctl(folder);
  writePrograms(join(folder, "programs"));
  complaints = await compileFolder(join(folder, "programs"));
});

afterAll(async () => {
  await store?.stop();
  rmSync(folder, { recursive: true });
});

/** Without zsh its sessions are reported as skipped, which fails in CI. */
const hasZsh = spawnSync("zsh", ["-c", "true"]).status === 0;
/** Separates the outputs of a block's commands. */
const separator = "\u001E";

/** The commands of a block, which share a shell and so its variables. */
interface Session {
  readonly shell: string;
  readonly line: number;
  readonly examples: readonly Example[];
}

/** The sessions of a page. The output of a command stands below it behind `#`, or in a `text` block that follows. */
function readSessions(blocks: readonly Block[], shell = "sh"): Session[] {
  return blocks.flatMap((block, position): Session[] => {
    const examples = readExamples(block);
    const last = examples.at(-1);
    if (last === undefined) return [];
    const next = blocks[position + 1];
    const end = block.line + block.text.split("\n").length - 1;
    const isOutput = next?.language === "text" && next.line === end + 3;
    if (isOutput) examples.splice(-1, 1, { ...last, expected: next.text.trim() });
    return [{ shell, line: block.line, examples }];
  });
}

/** Runs the commands of a session in one shell and returns the output of each. */
async function runSession({ shell, examples }: Session, host: string): Promise<string[]> {
  const script = examples.map(({ command }) => `${command}\nprintf '${separator}'`).join("\n");
  const typed = script.replaceAll(exampleHost, host).replaceAll(/\bcurl\b/g, "curl --silent --show-error");
  const env = {
    ...process.env,
    RAFT_URL: `http://${host}`,
    XDG_CONFIG_HOME: join(folder, "settings"),
    PATH: `${folder}:${process.env["PATH"]}`,
  };
  const { stdout } = await promisify(execFile)(shell, ["-c", typed], { cwd: folder, env });
  return stdout.replaceAll("\r\n", "\n").split(separator);
}

/** Runs the sessions one after the other against the store, or against a program. */
function describeSessions(name: string, sessions: readonly Session[], program?: Block): void {
  describe(`the examples of ${name}`, () => {
    let cluster: LocalCluster;

    beforeAll(async () => {
      const start = async (block: Block) =>
        await startProjectCluster({ entry: entryOf(block), objects: bindingsOf(block) });
      cluster = program === undefined ? (store ??= await startProjectCluster()) : await start(program);
    });

    afterAll(async () => {
      if (cluster !== store) await cluster.stop();
    });

    test.for(sessions)("from line $line, in $shell", async (session, { skip }) => {
      skip(session.shell === "zsh" && !hasZsh, "zsh is not installed");
      const outputs = await runSession(session, cluster.url.host);
      for (const [position, { command, expected, line }] of session.examples.entries()) {
        expect(outputs[position]?.trim(), `line ${line}: ${command}`).toMatch(patternOf(expected));
      }
    });
  });
}

/** Sessions in the form of examples, with more cases than a reader needs. */
const transcripts = ["http-basics", "http", "etcd", "raftctl-basics", "raftctl"].map(
  (name) => `test/runtime/e2e/manual/transcripts/${name}.md`,
);

for (const page of [...pages, ...transcripts]) {
  const blocks = readBlocks(page);
  // A program's examples are those under its own heading.
  const programs = blocks.filter(({ language, text }) => language === "ts" && text.includes("export default"));
  const headings = new Set(programs.map(({ heading }) => heading));
  const ofTheStore = blocks.filter(({ heading }) => !headings.has(heading));
  const sessions = readSessions(ofTheStore, "bash");
  // A reader takes the examples in any order, and has used the cluster before: so a long run repeats them, the last ones
  // first, in the shell of macOS. The README is repeated in every run.
  if (isLong || page === "README.md") sessions.push(...readSessions(ofTheStore, "zsh").toReversed());
  if (sessions.length > 0) describeSessions(page, sessions);
  for (const program of programs) {
    programNames.set(program, `program-${programNames.size}`);
    const examples = readSessions(blocks.filter(({ heading }) => heading === program.heading));
    describeSessions(`${page}, ${program.heading}`, examples, program);
  }
}

/** The last class of a program is that of its nodes. */
function nodeClassOf(text: string): string {
  return text.match(/(?<=^export class )\w+/gm)?.at(-1) ?? "";
}

/** The bindings that a program declares for its classes, beside the one that every local cluster has. */
function bindingsOf({ text }: Block): Record<string, string> {
  const nodeClass = nodeClassOf(text);
  const declared = [...text.matchAll(/\b([A-Z][A-Z_]*): DurableObjectNamespace(?:<(\w+)>)?/g)];
  return Object.fromEntries(
    declared.map(([, name = "", bound = nodeClass]) => [name, bound === nodeClass ? "KeyValueNode" : bound]),
  );
}

function entryOf(program: Block): string {
  return join(folder, "programs", programNames.get(program)!, "entry.ts");
}

function writePrograms(path: string): void {
  for (const [{ text }, name] of programNames) {
    mkdirSync(join(path, name), { recursive: true });
    writeFileSync(join(path, name, "program.ts"), text);
    // The local cluster calls the class of its nodes by this name.
    const entry = `export * from "./program.ts";\nexport { default, ${nodeClassOf(text)} as KeyValueNode } from "./program.ts";\n`;
    writeFileSync(join(path, name, "entry.ts"), entry);
  }
  // client-page.test.ts and binding-page.test.ts run these.
  for (const { name, program } of clientPrograms()) writeFileSync(join(path, `${name}.ts`), program);
  for (const { name, text } of recipeModules) writeFileSync(join(path, name), text);
  writeFileSync(join(path, "binding.ts"), bindingProgram);
}

test("the programs of all pages compile", () => {
  expect(complaints.filter((line) => !line.includes("entry.ts"))).toEqual([]);
});

test("the Workers and recipes of the manual compile in a new project", async () => {
  // The Workers of these pages need the packages of `cf` or a framework.
  const ordinary = pages.filter((page) => !page.endsWith("frameworks.md"));
  const blocks = [...ordinary, "docs/template/store/README.md"].flatMap((page) =>
    readBlocks(page)
      .filter(({ language }) => /^(?:ts|typescript)$/.test(language))
      .filter(({ text }) => /^docs\/(?:start|template)\//.test(page) || /^import [^]*^export default/m.test(text))
      .map(({ line, text }) => [`src/${page}-${line}.ts`, text] as const),
  );
  const recipes = recipeFiles.map(({ path, text }) => [`src/${path}`, text] as const);
  // The file of `wrangler types` must count. Here it has no `Env`, because the examples must compile without it.
  const generated = {
    "worker-configuration.d.ts": "type Generated = 1;",
    "src/own.ts": "export type Own = Generated;",
  };
  const files = { ...generated, ...Object.fromEntries([...blocks, ...recipes]) };
  expect(blocks.filter(([path]) => path.includes("mount.md"))).toHaveLength(3);
  expect(await compileInNewProject(join(folder, "project"), files)).toEqual([]);
});

// The README's test runs as one of this file.
const ownTest = readBlocks("README.md").find(({ text }) => text.includes("startCluster"))?.text ?? "";
const runnable = ownTest
  .replace("node:test", import.meta.resolve("vitest"))
  .replace("durable-raft/testing", import.meta.resolve("../../../../src/tools/local/testing.ts"));
await import(`data:text/javascript,${encodeURIComponent(runnable)}`);

test("the class on the manual's first page is that of the README, whose example runs", () => {
  const blocks = readBlocks("README.md");
  const program = blocks.find(({ text }) => text.includes("extends Replicated"));
  const [shown] = readBlocks("docs/README.md");
  expect(shown?.text).toContain("extends Replicated");
  expect(program?.text).toContain(shown?.text);
  expect(readSessions(blocks.filter(({ heading }) => heading === program?.heading))).toHaveLength(1);
});

test("the examples are found", () => {
  const count = (page: string) => readSessions(readBlocks(page)).flatMap(({ examples }) => examples).length;
  const references = ["http-coordination", "http-admin", "errors", "raftctl", "etcd"];
  const expected = [
    "README.md",
    "docs/raft/state-machines.md",
    "docs/build/http.md",
    ...references.map((name) => `docs/reference/${name}.md`),
    ...transcripts,
  ];
  expect(ownTest).toContain("stopLeader");
  expect(expected.filter((page) => count(page) === 0)).toEqual([]);
  expect(expected.reduce((sum, page) => sum + count(page), 0)).toBeGreaterThan(150);
});
