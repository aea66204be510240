/** Runs TypeDoc and its Markdown plugin on the package's entry points. */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import {
  Application,
  type Context,
  Converter,
  type DeclarationReflection,
  type ProjectReflection,
  type Reflection,
  type SignatureReflection,
  type SomeType,
  TSConfigReader,
  type TypeDocOptions,
} from "typedoc";
import { type MarkdownPageEvent, MarkdownTheme, type PluginOptions } from "typedoc-plugin-markdown";
import ts from "typescript";
import { arrange } from "./arrange.ts";
import type { Outline } from "./outlines.ts";
import { Page, placesOf } from "./page.ts";
import { addUnexportedTypes } from "./unexported.ts";

type Described = Record<"name" | "title" | "source" | "body", string>;

/** One run reads all entry points, so that a page can link to the types of another one. */
export async function describeExports(projectPath: string, outlines: readonly Outline[]): Promise<Described[]> {
  const folder = mkdtempSync(join(tmpdir(), "durable-raft-reference-"));
  const options: TypeDocOptions & PluginOptions = {
    plugin: [import.meta.resolve("typedoc-plugin-markdown")],
    entryPoints: outlines.map(({ entry }) => join(projectPath, entry).replaceAll("\\", "/")),
    tsconfig: join(import.meta.dirname, "tsconfig.typedoc.json"),
    out: folder,
    router: "module",
    theme: "outlined",
    readme: "none",
    sort: ["source-order"],
    expandObjects: true,
    expandParameters: true,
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
    app.converter.on(Converter.EVENT_CREATE_SIGNATURE, keepWrittenResult);
    app.converter.on(Converter.EVENT_CREATE_SIGNATURE, showPlainOptions);
    let modules: ReadonlyMap<Outline, DeclarationReflection> = new Map();
    let unexported: readonly DeclarationReflection[] = [];
    // The high priority runs it before TypeDoc's own plugins, which must see the comments of the added types.
    app.converter.on(
      Converter.EVENT_RESOLVE_BEGIN,
      (context) => {
        modules = modulesOf(context.project, outlines);
        const detailed = [...modules].flatMap(([{ brief = [] }, { children = [] }]) =>
          children.filter(({ name }) => !brief.includes(name)),
        );
        unexported = addUnexportedTypes(context, detailed);
      },
      1e9,
    );
    const project = await app.convert();
    if (project === undefined) throw new Error("TypeDoc could not read the entry points.");
    const pages = arrange(modules, unexported);
    const places = placesOf(pages);
    let described: Described[] | undefined;
    app.renderer.defineTheme(
      "outlined",
      class extends MarkdownTheme {
        // TypeDoc's own pages are of no use. Their event only provides the context in which comments are rendered.
        override render(event: MarkdownPageEvent<Reflection>): string {
          described ??= pages.map((page) => ({
            name: page.name,
            title: page.title,
            source: `doc comments and \`scripts/reference/examples/\``,
            body: new Page(this.getRenderContext(event), page, pages, places).toString(),
          }));
          return "";
        }
      },
    );
    await app.generateOutputs(project);
    if (described === undefined || app.logger.hasErrors() || app.logger.hasWarnings()) {
      throw new Error("TypeDoc has reported problems.");
    }
    return described;
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

/**
 * TypeDoc takes the result of a method from the compiler. In an object literal, that spells out the platform's types, and a
 * tuple loses its `...`. In these two cases, the result is taken as the source has it.
 */
function keepWrittenResult(context: Context, signature: SignatureReflection, node?: ts.Node): void {
  if (node === undefined || !(ts.isMethodSignature(node) || ts.isMethodDeclaration(node)) || !node.type) return;
  if (ts.isTypeLiteralNode(node.parent) || node.type.getText().includes("[...")) {
    signature.type = context.converter.convertType(context.withScope(signature), node.type);
  }
}

/** `Defined` and `WithPrefix` only let the compiler refuse undefined values, so a reader gets the plain options. */
function showPlainOptions(context: Context, signature: SignatureReflection): void {
  if (!signature.parameters?.some(({ type }) => /\b(?:Defined|WithPrefix)</.test(String(type)))) return;
  const inferred = signature.typeParameters?.find(({ name }) => name === "Given");
  if (inferred !== undefined) context.project.removeReflection(inferred);
  for (const parameter of signature.parameters) if (parameter.type) parameter.type = withoutDefined(parameter.type);
}

function withoutDefined(type: SomeType): SomeType {
  if (type.type === "reference" && ["Defined", "WithPrefix"].includes(type.name))
    return type.typeArguments?.[0] ?? type;
  if (type.type === "union") type.types = type.types.map(withoutDefined);
  if (type.type === "tuple") type.elements = type.elements.map(withoutDefined);
  if (type.type === "namedTupleMember") type.element = withoutDefined(type.element);
  return type;
}

/** Returns the module of each outline, without the exports that the outline omits. */
function modulesOf(project: ProjectReflection, outlines: readonly Outline[]): Map<Outline, DeclarationReflection> {
  return new Map(
    outlines.map((outline) => {
      const module = project.children?.find(({ sources }) => sources?.[0]?.fullFileName.endsWith(`/${outline.entry}`));
      if (module === undefined) throw new Error(`TypeDoc could not read ${outline.entry}.`);
      const omitted = module.children?.filter(({ name }) => outline.omitted?.includes(name)) ?? [];
      for (const one of omitted) project.removeReflection(one);
      return [outline, module];
    }),
  );
}
