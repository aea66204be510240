/** The steps that all projects share which get the store by `raftctl add`. */

import { readBlocks } from "../../test/harness/examples.ts";
import { projectPath } from "../../test/harness/deployment.ts";
import type { Project } from "../../test/harness/npm-project.ts";
import { type Check, expectText } from "./templates.ts";

const example = readBlocks("docs/start/existing-project.md").find(({ language }) => language === "typescript");

/** The Worker of the manual, without the line that `add` writes. */
export const visitsWorker = example?.text.replace(/^export \{.*/m, "") ?? "";

export function manifestWith(devDependencies: Readonly<Record<string, string>>): string {
  return JSON.stringify({ type: "module", scripts: { start: "raftctl dev" }, devDependencies }, null, 2);
}

/** Writes the files, adds the store, and installs the packages. With `byNpx` raftctl packs itself, and otherwise gets `--from`. */
export async function addStore(
  project: Project,
  files: Readonly<Record<string, string>>,
  source: string,
  { byNpx = false, flags = "", install = "npm install --no-audit --no-fund" } = {},
): Promise<void> {
  for (const [path, text] of Object.entries(files)) project.write(path, text);
  const add = byNpx
    ? `npx --yes --package '${source}' raftctl add`
    : `node '${projectPath}/dist/raftctl.cjs' add --from '${source}'`;
  await project.run(`${add} --yes ${flags} && ${install}`);
}

/** Checks that a server counts its first visit, and stops it. */
export async function checkVisit(
  project: Project,
  check: Check,
  name: string,
  start: () => Promise<URL>,
): Promise<void> {
  await check(name, async () => await expectText(await start(), "/api", "Visit 1"));
  await project.stop();
}
