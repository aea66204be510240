/** Reads the examples of the documentation: commands and their expected output. */

import { execFile } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { resolve } from "node:path";
import { promisify } from "node:util";
import { projectPath } from "./source-tree.ts";

/** The pages of the manual. The templates and example applications have tests of their own. */
export const pages = [
  "README.md",
  "CONTRIBUTING.md",
  "CHANGELOG.md",
  "UPGRADING.md",
  ...readdirSync(resolve(projectPath, "docs"), { recursive: true, encoding: "utf8" })
    .filter((name) => name.endsWith(".md") && !/^(?:template|examples)\b/.test(name))
    .map((name) => `docs/${name}`),
];

/** The generated pages that describe the package's exports. */
export const exportPages = pages.filter((page) =>
  /^docs\/reference\/(?:client|library|testing|integrations)\b/.test(page),
);

/** The text between two fences, or the commands in one. */
export interface Block {
  readonly language: string;
  readonly text: string;
  /** The heading above the block. */
  readonly heading: string;
  /** The line where its text begins, counted from 1. */
  readonly line: number;
}

/** A command, and the output that the page shows below it. */
export interface Example {
  readonly command: string;
  readonly expected: string;
  readonly line: number;
}

/** The host in the examples, which a test replaces by its own cluster. */
export const exampleHost = "localhost:8787";

const fencedBlock = /^```(\w+)\n(.*?)^```$/gms;
/** A declaration on a generated page, which is no example. */
const signatureBlock = /^```ts signature\n.*?^```$/gms;
const anyHeading = /^#+ (.+)$/gm;

export function readBlocks(path: string): Block[] {
  const page = readFileSync(resolve(projectPath, path), "utf8");
  return [...page.matchAll(fencedBlock)].map(({ index, 1: language = "", 2: text = "" }) => {
    const before = page.slice(0, index);
    const heading = [...withoutBlocks(before).matchAll(anyHeading)].at(-1)?.[1] ?? "";
    return { language, text, heading, line: countLines(before) + 1 };
  });
}

/** Returns the prose of a page, because blocks can contain text that looks like headings or links. */
export function withoutBlocks(page: string): string {
  return page.replaceAll(signatureBlock, "").replaceAll(fencedBlock, "");
}

/** Returns the commands of a block that call the store, each with its lines of `# output`. */
export function readExamples({ language, text, line }: Block): Example[] {
  if (language !== "sh" || !(text.includes(exampleHost) || /^(?:.*\| )?raftctl /m.test(text))) return [];
  return [...text.matchAll(/^(?!#|\n)(?:.*\\\n)*.*\n(?:#.*\n)*/gm)].map(({ index, 0: lines }) => {
    const shown = lines.search(/^#/m);
    const command = shown === -1 ? lines : lines.slice(0, shown);
    const expected = shown === -1 ? "" : lines.slice(shown).replaceAll(/^# ?/gm, "");
    return { command: command.trim(), expected: expected.trim(), line: line + countLines(text.slice(0, index)) };
  });
}

/** Runs a command against `host`, and returns its output with normalized line ends. */
export async function runExample({ command }: Example, host: string): Promise<string> {
  const script = command.replaceAll(exampleHost, host).replaceAll(/\bcurl\b/g, "curl --silent --show-error");
  const { stdout } = await promisify(execFile)("sh", ["-c", script]);
  return stdout.replaceAll("\r\n", "\n").trim();
}

/** Matches the output on a page: `…` matches any text. */
export function patternOf(expected: string): RegExp {
  const parts = expected.split("…").map((part) => part.replaceAll(/[\\^$.*+?()[\]{}|]/g, "\\$&"));
  return new RegExp(`^${parts.join("[^]*?")}$`);
}

function countLines(text: string): number {
  return text.split("\n").length - 1;
}

/** Joins the blocks of each page that uses the client into one program. */
export function clientPrograms(): { page: string; program: string; name: string }[] {
  const imports = /^import .*\n/gm;
  return pages.flatMap((page) => {
    const blocks = readBlocks(page).filter(
      ({ language, text }) => language === "ts" && !text.includes("export default"),
    );
    if (!blocks[0]?.text.includes('"durable-raft/client"') || page.endsWith("adapters.md")) return [];
    // The blocks share their imports and the names of the first one. All other names belong to their block.
    const bodies = blocks.map(({ text }) => text.replaceAll(imports, ""));
    const program = [
      ...new Set(blocks.flatMap(({ text }) => text.match(imports) ?? [])),
      ...bodies.map((body, place) => (place === 0 ? body : `{\n${body}}\n`)),
    ].join("");
    return [{ page, program, name: page.replaceAll(/\W/g, "-") }];
  });
}

/** The Worker of the page on bindings. */
export const bindingProgram =
  readBlocks("docs/reference/binding.md").find(({ language }) => language === "typescript")?.text ?? "";
