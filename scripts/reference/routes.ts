/** Describes the administration's routes from the OpenAPI document. */

import { describeApi } from "../../src/deployment/openapi/document.ts";
import { anchorOf, listItem, paragraphs } from "./markdown.ts";

/** The parts of OpenAPI that the page shows. */
interface Schema {
  readonly $ref?: string;
  readonly type?: string | readonly string[];
  readonly description?: string;
  readonly enum?: readonly string[];
  readonly const?: string;
  readonly anyOf?: readonly Schema[];
  readonly items?: Schema;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly required?: readonly string[];
}

type Content = Readonly<Record<string, { readonly schema: Schema; readonly example?: unknown }>>;

interface Parameter {
  readonly name: string;
  readonly in: string;
  readonly description?: string;
  readonly required: boolean;
}

interface Operation {
  readonly summary: string;
  readonly description?: string;
  readonly tags: readonly string[];
  readonly parameters: readonly Parameter[];
  readonly requestBody?: { readonly required: boolean; readonly content: Content };
  readonly responses: Readonly<Record<string, { readonly description: string; readonly content?: Content }>>;
}

const methods = ["get", "post", "put", "patch", "delete"] as const;

interface Path extends Partial<Record<(typeof methods)[number], Operation>> {
  readonly servers?: readonly unknown[];
  readonly parameters: readonly Parameter[];
}

interface Document {
  readonly tags: readonly { readonly name: string; readonly description: string }[];
  readonly paths: Readonly<Record<string, Path>>;
  readonly components: { readonly schemas: Readonly<Record<string, Schema>> };
}

/** The tag of each heading, the most used first. */
const sections = {
  Cluster: "cluster",
  Health: "deployment",
  Probes: "probes",
  Tokens: "tokens",
  Usage: "usage",
  "Manage groups": "groups",
  Members: "members",
  "Export and import": "backups",
  "Replicated objects": "objects",
  Tables: "tables",
  "Pending work": "work",
  "The Worker": "worker",
  Diagnosis: "diagnosis",
};

const introduction =
  "These routes follow the conventions of docs/build/http.md, which also explains `timeout` and the headers for " +
  "retries. A route that is marked _for each group_ acts on the group `default`, and on another one below " +
  "`/v1/groups/{group}`. A `?` marks an optional field. For the errors of each route, see `/openapi.json` of your " +
  "deployment, and docs/reference/errors.md for their meaning.";

/** What the conventions explain once for all routes. */
const conventional = new Set(["timeout", "Idempotency-Key", "Idempotency-Session", "X-Raft-Retry-Ms"]);

const document = describeApi("") as Document;

export function describeRoutes(): string {
  const used = new Set<string>();
  const parts = Object.entries(sections).map(([heading, tag]) => paragraphs(`## ${heading}`, describeTag(tag, used)));
  const schemas: string[] = [];
  // The loop also visits the schemas that it adds.
  for (const name of used) {
    const schema = document.components.schemas[name] ?? {};
    const type = schema.properties === undefined && typeOf(schema, used);
    schemas.push(paragraphs(`### ${name} object`, schema.description, type, fieldsOf(schema, used)));
  }
  const contents = [...Object.keys(sections), "Schemas"].map((heading) => `[${heading}](#${anchorOf(heading)})`);
  return paragraphs(introduction, contents.join(" · "), ...parts, "## Schemas", ...schemas);
}

function describeTag(tag: string, used: Set<string>): string {
  const routes = Object.entries(document.paths).flatMap(([path, item]) =>
    methods.flatMap((method) => {
      const operation = item[method];
      if (operation?.tags.includes(tag) !== true) return [];
      // A path without servers of its own lies below those of the groups.
      const heading = `### ${method.toUpperCase()} \`${item.servers === undefined ? "/v1" : ""}${path}\``;
      return [paragraphs(heading, describeOperation(operation, item, used))];
    }),
  );
  if (routes.length === 0) throw new Error(`The OpenAPI document has no route with the tag "${tag}".`);
  return paragraphs(document.tags.find(({ name }) => name === tag)?.description, ...routes);
}

function describeOperation(operation: Operation, path: Path, used: Set<string>): string {
  const { summary, description, requestBody, responses } = operation;
  const parameters = [...path.parameters, ...operation.parameters]
    .filter(({ name, description: text }) => !conventional.has(name) && text !== undefined)
    .map(({ name, in: location, required, description: text }) => {
      const label = { path: `{${name}}`, query: `?${name}=` }[location] ?? `${name}:`;
      return listItem(`**\`${label}\`**${required && location !== "path" ? " (required)" : ""} — ${text}`);
    });
  const results = Object.entries(responses)
    .filter(([status]) => status.startsWith("2"))
    .map(([status, { description: text, content }]) => describeContent(`Response ${status}`, text, content, used));
  return paragraphs(
    path.servers?.length === 1 ? summary : `${summary} _For each group._`,
    description,
    parameters.join("\n"),
    requestBody && describeContent(requestBody.required ? "Body" : "Optional body", "", requestBody.content, used),
    ...results,
  );
}

function describeContent(label: string, text: string, content: Content = {}, used: Set<string>): string {
  const { schema = {}, example } = Object.values(content)[0] ?? {};
  const isNamed = schema.$ref !== undefined || schema.anyOf !== undefined;
  const sample = example !== undefined && `An example is \`${JSON.stringify(example)}\`.`;
  const line = [`**${label}:**`, isNamed && `${typeOf(schema, used)}.`, text, schema.description, sample];
  return paragraphs(line.filter(Boolean).join(" "), fieldsOf(schema, used));
}

/** Lists the fields of an object, also within an array or a choice. */
function fieldsOf(schema: Schema, used: Set<string>): string {
  const { properties = {}, required = [], items, anyOf = [] } = schema;
  const inner = [...(items === undefined ? [] : [items]), ...anyOf].filter(hasDescribedFields);
  const lines = Object.entries(properties).map(([name, field]) => {
    const label = `**\`${name}${required.includes(name) ? "" : "?"}\`** ${typeOf(field, used)}`.trim();
    const line = field.description === undefined ? label : `${label} — ${field.description}`;
    return listItem(hasDescribedFields(field) ? `${line}\n${fieldsOf(field, used)}` : line);
  });
  return [...lines, ...inner.map((one) => fieldsOf(one, used))].join("\n");
}

/** An object without any described field fits into one line. */
function hasDescribedFields({ properties = {}, items, anyOf = [] }: Schema): boolean {
  const fields = Object.values(properties);
  if (fields.some(({ description }) => description !== undefined)) return true;
  return [...fields, ...anyOf, ...(items === undefined ? [] : [items])].some(hasDescribedFields);
}

function typeOf(schema: Schema, used: Set<string>): string {
  const { $ref, anyOf, items, properties, required = [], type = [] } = schema;
  if ($ref !== undefined) {
    const name = $ref.slice($ref.lastIndexOf("/") + 1);
    used.add(name);
    return `[${name}](#${anchorOf(`${name} object`)})`;
  }
  if (anyOf !== undefined) return anyOf.map((one) => typeOf(one, used)).join(" or ");
  if (items !== undefined) return `array of ${typeOf(items, used)}`;
  const values = schema.const === undefined ? schema.enum : [schema.const];
  if (values !== undefined) return values.map((value) => `\`"${value}"\``).join(" or ");
  if (properties === undefined || hasDescribedFields(schema)) return [type].flat().join(" or ");
  const fields = Object.entries(properties).map(([name, field]) => {
    const label = `\`${name}${required.includes(name) ? "" : "?"}\``;
    const isNested = (field.$ref ?? field.items ?? field.properties ?? field.anyOf?.[0]?.properties) !== undefined;
    return isNested ? `${label}: ${typeOf(field, used)}` : label;
  });
  return `{ ${fields.join(", ")} }`;
}
