/** Compiles the manual's examples with a project's own TypeScript and generated types. */

import { cpSync } from "node:fs";
import { join } from "node:path";
import { clientPrograms, pages, readBlocks } from "../../test/harness/examples.ts";
import { recipeModules } from "../../test/harness/recipes.ts";
import { projectPath } from "../../test/harness/deployment.ts";
import type { Project } from "../../test/harness/npm-project.ts";

const modules = { bundler: "esnext", node: "esnext", nodenext: "nodenext" };
const strict = { target: "es2022", strict: true, noEmit: true, allowImportingTsExtensions: true, types: [] };

const programsOf = (page: string): string[] =>
  readBlocks(page)
    .filter(({ language }) => /^(?:ts|typescript)$/.test(language))
    .map(({ text }) => text);

/** Whole Workers, except those that need the packages of a framework. */
const workers = pages
  .filter((page) => !page.endsWith("frameworks.md"))
  .flatMap(programsOf)
  .filter((text) => text.startsWith("import ") && text.includes("export default"));

const bytesAsBody = `import { connect } from "durable-raft/client";
new Response((await connect().get("logo"))?.value);`;

/** The project must have Wrangler, Hono, Zod and a `worker.ts`. */
export async function compileManual(project: Project, resolutions: readonly (keyof typeof modules)[]): Promise<void> {
  for (const [at, text] of workers.entries()) project.write(`workers/${at}.ts`, text);
  cpSync(join(projectPath, "docs/examples"), join(project.folder, "workers/examples"), {
    recursive: true,
    // The editor needs Yjs and partyserver, which these projects lack. `npm run check` compiles it.
    filter: (path) => !path.endsWith("tsconfig.json") && !path.endsWith("editor"),
  });
  for (const { name, program } of clientPrograms()) project.write(`clients/${name}.ts`, program);
  for (const { name, text } of recipeModules) project.write(`clients/${name}`, text);
  project.write("clients/body.ts", bytesAsBody);
  const compile = async (include: readonly string[], options: object): Promise<void> => {
    project.write("tsconfig.json", JSON.stringify({ compilerOptions: { ...strict, ...options }, include }));
    await project.run("npx tsc");
  };
  await project.run("npx wrangler types");
  for (const moduleResolution of resolutions) {
    // Zod's declarations have default imports.
    const options = { moduleResolution, module: modules[moduleResolution], allowSyntheticDefaultImports: true };
    await compile(["worker*.ts", "workers"], { ...options, lib: ["es2024"], skipLibCheck: true });
    await compile(["clients"], { ...options, lib: ["es2022", "dom"] });
  }
}
