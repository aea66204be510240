/** Runs the examples of docs/start/frameworks.md in a minimal project of each framework, with the packed package. */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { messageOf } from "../src/tools/local/start-messages.ts";
import { frameworks } from "./frameworks/projects.ts";
import { steps } from "./frameworks/steps.ts";
import { projectPath } from "../test/harness/deployment.ts";
import { Project } from "../test/harness/npm-project.ts";

const usage = `node scripts/frameworks.ts [options] [${Object.keys(frameworks).join(" ")}]

Needs pnpm 10 and a registry.

  --folder F    keep the projects in this folder, so that a later run reuses their installations
  --package F   use this file of npm pack; by default the checkout is built and packed
  --steps A,B   run only some of ${Object.keys(steps).join(", ")}
  --port P      use this port and the next (9250)`;

const text = { type: "string" } as const;
const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { folder: text, package: text, steps: text, port: text, help: { type: "boolean" } },
});
if (values.help === true) {
  console.log(usage);
  process.exit();
}
const chosenFrameworks = choose(frameworks, positionals);
const chosenSteps = choose(steps, values.steps?.split(",") ?? []);
const root = new Project(resolve(values.folder ?? mkdtempSync(join(tmpdir(), "durable-raft-frameworks-"))));
for (const tool of ["ASTRO", "NEXT", "NUXT"]) process.env[`${tool}_TELEMETRY_DISABLED`] = "1";

try {
  const packed = resolve(values.package ?? (await pack()));
  await root.run(`tar -xzf "${packed}"`);
  const given = { packed, raftctl: join(root.folder, "package/dist/raftctl.cjs"), port: Number(values.port ?? 9250) };
  for (const [name, framework] of chosenFrameworks) {
    const project = new Project(join(root.folder, name));
    for (const [title, step] of chosenSteps) {
      const failure = await step({ ...given, name, framework, project }).then(() => undefined, messageOf);
      await project.stop();
      console.log(`${framework.title}, ${title}: ${failure === undefined ? "ok" : `FAILED\n${failure}`}`);
      if (failure === undefined) continue;
      process.exitCode = 1;
      break;
    }
  }
} finally {
  if (values.folder === undefined) rmSync(root.folder, { recursive: true });
}

/** Returns the named entries, or all of them if there are no names. */
function choose<Value>(all: Readonly<Record<string, Value>>, names: readonly string[]): [string, Value][] {
  const unknown = names.find((name) => !(name in all));
  if (unknown === undefined) return Object.entries(all).filter(([name]) => names.length === 0 || names.includes(name));
  console.error(`${unknown} is unknown.\n\n${usage}`);
  return process.exit(2);
}

async function pack(): Promise<string> {
  const output = await new Project(projectPath).run(`npm pack --silent --pack-destination "${root.folder}"`);
  return join(root.folder, output.trim().split("\n").at(-1) ?? "");
}
