/** Runs TypeDoc and its Markdown plugin on the package's entry points. */

import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Application, type Reflection, TSConfigReader, type TypeDocOptions } from "typedoc";
import { type MarkdownPageEvent, MarkdownTheme, type PluginOptions } from "typedoc-plugin-markdown";
import { arrange } from "./arrange.ts";
import type { Outline } from "./outlines.ts";
import { Page } from "./page.ts";

export async function describeExports(
  projectPath: string,
  outlines: readonly Outline[],
): Promise<Record<"name" | "title" | "source" | "body", string>[]> {
  const pages = [];
  for (const outline of outlines) {
    const { name, title, entry } = outline;
    const source = `the doc comments of the exports of \`${entry}\``;
    pages.push({ name, title, source, body: await describe(projectPath, outline) });
  }
  return pages;
}

async function describe(projectPath: string, outline: Outline): Promise<string> {
  const folder = mkdtempSync(join(tmpdir(), "durable-raft-reference-"));
  const options: TypeDocOptions & PluginOptions = {
    plugin: [import.meta.resolve("typedoc-plugin-markdown")],
    entryPoints: [join(projectPath, outline.entry).replaceAll("\\", "/")],
    tsconfig: join(import.meta.dirname, "tsconfig.typedoc.json"),
    out: folder,
    router: "module",
    theme: "outlined",
    readme: "none",
    sort: ["source-order"],
    expandObjects: true,
    excludeExternals: true,
    excludeInternal: true,
    excludeProtected: false,
    // The project's own compiler checks the source.
    skipErrorChecking: true,
    disableGit: true,
    sourceLinkTemplate: "{path}",
    logLevel: "Warn",
  };
  try {
    const app = await Application.bootstrapWithPlugins(options, [new TSConfigReader()]);
    const project = await app.convert();
    if (project === undefined) throw new Error(`TypeDoc could not read ${outline.entry}.`);
    const sections = arrange(project, outline);
    app.renderer.defineTheme(
      "outlined",
      class extends MarkdownTheme {
        override render(event: MarkdownPageEvent<Reflection>): string {
          return `${outline.introduction}\n\n${new Page(this.getRenderContext(event), sections).toString()}`;
        }
      },
    );
    await app.generateOutputs(project);
    if (app.logger.hasErrors() || app.logger.hasWarnings()) {
      throw new Error(`TypeDoc has reported problems in ${outline.entry}.`);
    }
    return readFileSync(join(folder, "README.md"), "utf8");
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}
