/** Lists the names that programs can rely on in this checkout, as `subject` or `subject: part`. */

import type { Command } from "commander";
import { describeApi } from "../../../src/api/openapi/document.ts";
import { createApp } from "../../../src/app.ts";
import { createProgram } from "../../../src/cli/program.ts";
import { methods } from "../../../src/etcd/methods.ts";
import { begin, served } from "../../world/benchmark/scenes.ts";
import { inWorld } from "../../world/world.ts";
import { listDeclared } from "./declared.ts";
import { listSettings } from "./settings.ts";

interface ApiDocument {
  readonly paths: Record<
    string,
    Record<string, { readonly parameters?: readonly { readonly name: string }[] } | undefined>
  >;
  readonly components: { readonly schemas: object; readonly headers: object };
}

export async function listSurface(): Promise<ReadonlySet<string>> {
  return new Set([
    ...(await listDeclared()),
    ...listCommands(createProgram(), "raftctl"),
    ...listSettings(),
    ...listRoutes(),
    ...listDescribed(),
    ...(await listMetrics()),
  ]);
}

/** A command also takes the flags of its parents, which are listed only there. */
function listCommands(command: Command, words: string): string[] {
  const flags = command.options.flatMap(({ long, short }) => [long ?? [], short ?? []].flat());
  return [
    words,
    ...[...flags, ...command.aliases()].map((word) => `${words}: ${word}`),
    ...command.commands.flatMap((child) => listCommands(child, `${words} ${child.name()}`)),
  ];
}

function listRoutes(): string[] {
  const routes = createApp().routes.filter(({ method, path }) => method !== "ALL" || path.includes("/v3"));
  return [
    ...routes.map(({ method, path }) => `route ${path.replaceAll(/:\w+(?:\{.*?\})?/g, "*")}: ${method}`),
    ...[...methods.keys()].map((path) => `route /v3/${path}`),
  ];
}

function listDescribed(): string[] {
  const { paths, components } = describeApi("") as ApiDocument;
  const ofOperations = Object.entries(paths).flatMap(([path, operations]) =>
    Object.entries(operations).flatMap(([method, operation]) => [
      ...(operation?.parameters ?? []).map(({ name }) => `parameters ${method.toUpperCase()} ${path}: ${name}`),
      ...fieldsIn(operation).map((field) => `json ${method.toUpperCase()} ${path}: ${field}`),
    ]),
  );
  return [
    ...ofOperations,
    ...Object.entries(components.schemas).flatMap(([name, schema]) =>
      fieldsIn(schema).map((field) => `json ${name}: ${field}`),
    ),
    ...Object.keys(components.headers).map((name) => `header ${name}`),
  ];
}

/** The properties of all JSON schemas within a value, at any depth. */
function fieldsIn(value: unknown): string[] {
  if (typeof value !== "object" || value === null) return [];
  const { properties = {} } = value as { readonly properties?: object };
  return [...Object.keys(properties), ...Object.values(value).flatMap(fieldsIn)];
}

/** A scrape declares each metric, even one that has no sample yet. */
function listMetrics(): Promise<string[]> {
  return inWorld({ seed: 1, map: "A", commitMs: 15, keepLeader: true }, async (world) => {
    const admin = await begin(world);
    let text = "";
    for (const path of ["metrics", "deployment/metrics"]) text += served(await admin.ask("GET", path)).text;
    return Array.from(text.matchAll(/^# TYPE (\S+) (\S+)/gm), ([, name, type]) => `metric ${name}: ${type}`);
  });
}
