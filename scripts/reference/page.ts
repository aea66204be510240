/**
 * Lays out the sections of a page that TypeDoc writes.
 *
 * The plugin's own layout gives each parameter, result and field a heading, and numbers the anchors of equal names. Here
 * a method has one heading with a stable anchor, and a field has one line. The plugin renders the comments and the types.
 */

import {
  type Comment,
  type DeclarationReflection,
  makeRecursiveVisitor,
  type Reflection,
  ReflectionKind,
  type SignatureReflection,
  type SomeType,
  type TypeParameterReflection,
} from "typedoc";
import type { MarkdownThemeContext } from "typedoc-plugin-markdown";
import { type ArrangedPage, type Item, typesOf, typesUsedBy } from "./arrange.ts";
import { examplesOf } from "./examples.ts";
import { anchorOf, listItem, paragraphs } from "./markdown.ts";

const lineWidth = 90;
const maxChoices = 20;
const callable = ReflectionKind.Method | ReflectionKind.Function | ReflectionKind.Constructor;
const types = ReflectionKind.Class | ReflectionKind.Interface | ReflectionKind.TypeAlias;
const tagLabels: Readonly<Record<string, string>> = { "@returns": "Returns", "@throws": "Throws" };

/** The page and the heading of each item. */
export type Places = ReadonlyMap<Reflection, { readonly page: string; readonly heading: string }>;

/** Throws if two types of a page have the same name. */
export function placesOf(pages: readonly ArrangedPage[]): Places {
  const places = new Map<Reflection, { page: string; heading: string }>();
  for (const { name: page, sections } of pages) {
    // Anchors ignore case, so `collection()` and `Collection` would share one. The method keeps it.
    const declarations = [...sections.values()].flat().map(({ declaration }) => declaration);
    const taken = new Set([...sections.keys()].map(anchorOf));
    for (const one of declarations.toSorted((a, b) => Number(a.kindOf(types)) - Number(b.kindOf(types)))) {
      const name = one.kindOf(callable) ? `${one.name}()` : one.name;
      const heading = taken.has(anchorOf(name)) ? `${name} (type)` : name;
      if (declarations.some((other) => other !== one && other.name === name && other.kindOf(types))) {
        throw new Error(`The page ${page} would define two types with the name ${name}. Rename the unexported one.`);
      }
      taken.add(anchorOf(heading));
      places.set(one, { page, heading });
    }
  }
  return places;
}

export class Page {
  private readonly context: MarkdownThemeContext;
  private readonly page: ArrangedPage;
  /** The pages whose exports this one lists. */
  private readonly listed: readonly ArrangedPage[];
  private readonly places: Places;
  /** The examples that are not shown yet. */
  private readonly examples: Map<string, string>;

  constructor(context: MarkdownThemeContext, page: ArrangedPage, all: readonly ArrangedPage[], places: Places) {
    this.context = context;
    this.page = page;
    this.listed = all.filter((one) => one === page || one.entryPage === page.name);
    this.places = places;
    this.examples = examplesOf(page.name);
    context.urlTo = (reflection) => {
      const place = places.get(reflection);
      return this.urlOf(place?.page ?? page.name, place?.heading ?? reflection.name);
    };
  }

  /** Throws if an example belongs to nothing on the page. */
  toString(): string {
    const { name, introduction, setup, sections } = this.page;
    const contents = this.listed.flatMap((page) =>
      [...page.sections].map(([heading, items]) => {
        const links = items.filter(({ isNamed }) => isNamed).map(({ declaration }) => this.link(declaration));
        return `- **[${heading}](${this.urlOf(page.name, heading)})**: ${links.join(", ")}`;
      }),
    );
    const blocks = [...sections].flatMap(([heading, items]) => [
      `## ${heading}`,
      ...items.map((one) => this.item(one)),
    ]);
    if (this.examples.size > 0) {
      const names = [...this.examples.keys()].join(", ");
      throw new Error(`scripts/reference/examples/${name}.md has examples of what its page does not have: ${names}`);
    }
    return paragraphs(introduction, contents.join("\n"), setup, ...blocks);
  }

  private urlOf(page: string, heading: string): string {
    return `${page === this.page.name ? "" : `${page}.md`}#${anchorOf(heading)}`;
  }

  private link(declaration: DeclarationReflection): string {
    return `[\`${declaration.name}\`](${this.context.urlTo(declaration)})`;
  }

  private takeExample(name: string): string | undefined {
    const example = this.examples.get(name);
    this.examples.delete(name);
    return example;
  }

  private item({ declaration, members, isBrief, isExported }: Item): string {
    const heading = `### ${this.places.get(declaration)?.heading}`;
    const example = isExported ? this.takeExample(declaration.name) : undefined;
    if (declaration.kindOf(callable)) return paragraphs(heading, this.call(declaration, example));
    const text = this.comment(declaration.comment ?? declaration.getSignature?.comment);
    if (isBrief) return paragraphs(heading, text, example);
    const bases = (declaration.extendedTypes ?? []).flatMap((type) => {
      const base = type.type === "reference" ? type.reflection : undefined;
      return base?.isDeclaration() && this.places.has(base) ? [base] : [];
    });
    const inBase = (name: string) => bases.some(({ children = [] }) => children.some((one) => one.name === name));
    const own = members.filter((one) => !one.isDeprecated() && !(one.inheritedFrom && inBase(one.name)));
    const methods = own.filter((one) => one.kindOf(callable));
    return paragraphs(
      heading,
      !isExported && "_Not exported._",
      this.definition(declaration),
      // A type without a comment inherits that of a base, which may not fit it.
      !bases.some(({ comment }) => this.comment(comment) === text) && text,
      example,
      bases.length > 0 && `It also has the members of ${bases.map((base) => this.link(base)).join(", ")}.`,
      this.fields([...own.filter((one) => !one.kindOf(callable)), ...describedFields(typesOf(declaration))]),
      declaration.kindOf(ReflectionKind.TypeAlias) && this.related(declaration),
      ...methods.map((method) => {
        const name = method.kindOf(ReflectionKind.Constructor) ? "new " : "";
        const title = name === "" ? `${declaration.name}.${method.name}` : name + declaration.name;
        return paragraphs(`#### ${title}()`, this.call(method, this.takeExample(title)));
      }),
    );
  }

  private definition({ name, kind, type, typeParameters, getSignature }: DeclarationReflection): string {
    if (getSignature !== undefined) return codeBlock(`readonly ${name}: ${code(getSignature.type)}`);
    if (type === undefined) return typeParameters === undefined ? "" : codeBlock(name + generics(typeParameters));
    if (kind !== ReflectionKind.TypeAlias) {
      return codeBlock(`const ${name}${type.type === "literal" ? " =" : ":"} ${code(type)}`);
    }
    const start = `type ${name}${generics(typeParameters)} =`;
    const line = `${start} ${code(type)}`;
    if (line.length <= lineWidth || !(type.type === "union" || type.type === "intersection")) return codeBlock(line);
    const [operator, inner] = type.type === "union" ? ["|", ""] : ["&", "union"];
    const parts = type.types.map((one) => (one.type === inner ? `(${code(one)})` : code(one)));
    return codeBlock([start, ...parts].join(`\n  ${operator} `));
  }

  /** Overloads share a block until one of them has a comment of its own. */
  private call(declaration: DeclarationReflection, example: string | undefined): string {
    const groups: { lines: string[]; text: string }[] = [];
    for (const one of declaration.signatures ?? []) {
      const parameters = (one.parameters ?? []).flatMap(({ name, comment }) =>
        comment === undefined ? [] : [listItem(`\`${name}\`: ${sentence(this.comment(comment))}`)],
      );
      const text = this.comment(one.comment ?? declaration.comment, parameters);
      const last = groups.at(-1);
      if (last !== undefined && (text === "" || text === last.text)) last.lines.push(signature(one));
      else groups.push({ lines: [signature(one)], text });
    }
    return paragraphs(
      ...groups.flatMap(({ lines, text }, at) => [codeBlock(lines.join("\n")), text, at === 0 && example]),
      this.fields(describedFields(typesOf(declaration))),
      this.related(declaration),
    );
  }

  /** Links the types of a code block, which can't have links itself. */
  private related(declaration: DeclarationReflection): string {
    const used = typesUsedBy(declaration).filter((one) => this.places.has(one) && one.name !== "Bytes");
    return used.length === 0 ? "" : `Types: ${used.map((one) => this.link(one)).join(", ")}`;
  }

  private fields(fields: readonly DeclarationReflection[]): string {
    const lines = fields.map((field) => {
      const { name, flags, getSignature } = field;
      const type = field.type ?? getSignature?.type;
      const nested = type === undefined ? [] : describedFields([type]);
      const label = `${flags.isStatic ? "static " : ""}${name}${flags.isOptional ? "?" : ""}`;
      const shown = this.linkedType(type);
      const comment = field.comment ?? getSignature?.comment ?? literalsIn([type])[0]?.signatures?.[0]?.comment;
      const text = this.comment(comment);
      const line = `**\`${label}\`** ${shown}${text === "" ? "" : ` — ${text}`}`;
      return listItem([line, this.fields(nested)].filter(Boolean).join("\n"));
    });
    return lines.join("\n");
  }

  private linkedType(type: SomeType | undefined): string {
    // TypeDoc spells out a union that is not exported, such as that of all error codes.
    const choices = type?.type === "union" ? type.types : [];
    if (choices.length > maxChoices && choices.every((one) => one.type === "literal")) return "`string`";
    // The plugin gives each word a code span of its own.
    return plain(this.context.partials.someType(type)).replaceAll("` \\| `", " | ").replaceAll("`[]", "[]`");
  }

  private comment(comment: Comment | undefined, parameters: readonly string[] = []): string {
    if (comment === undefined) return parameters.join("\n");
    const { helpers } = this.context;
    const tags = comment.blockTags.map(({ tag, content }) => {
      const text = helpers.getCommentParts(content);
      return tag in tagLabels ? listItem(`**${tagLabels[tag]}** ${sentence(text)}`) : `\n${text}\n`;
    });
    return paragraphs(helpers.getCommentParts(comment.summary), [...parameters, ...tags].join("\n").trim());
  }
}

function literalsIn(found: readonly (SomeType | undefined)[]): DeclarationReflection[] {
  const literals: DeclarationReflection[] = [];
  const visitor = makeRecursiveVisitor({ reflection: ({ declaration }) => void literals.push(declaration) });
  for (const type of found) type?.visit(visitor);
  return literals;
}

/** The fields with a comment in the object literals of these types. The others say nothing beyond the type itself. */
function describedFields(found: readonly SomeType[]): DeclarationReflection[] {
  return literalsIn(found).flatMap(({ children = [] }) => children.filter((field) => field.hasComment()));
}

function signature({ name, parent, parameters = [], typeParameters, type }: SignatureReflection): string {
  const { isStatic, isProtected, isAbstract, isOptional } = parent.flags;
  const isConstructor = parent.kindOf(ReflectionKind.Constructor);
  const words = [isProtected && "protected", isStatic && "static", isAbstract && "abstract", isConstructor && "new"];
  const start = [...words.filter(Boolean), name].join(" ") + (isOptional ? "?" : "") + generics(typeParameters);
  const list = parameters.map(({ name: given, flags, defaultValue, type: own }) => {
    const shown = given === "__namedParameters" ? "options" : given.replace(/^_/, "");
    const mark = flags.isOptional || defaultValue !== undefined ? "?" : "";
    return `${flags.isRest ? "..." : ""}${shown}${mark}: ${parameterType(own)}`;
  });
  const result = isConstructor ? "" : `: ${code(type)}`;
  const line = `${start}(${list.join(", ")})${result}`;
  return line.length <= lineWidth || list.length === 0 ? line : `${start}(\n  ${list.join(",\n  ")},\n)${result}`;
}

/** Gives each part of a long intersection, and each field of a long object, a line of its own. */
function parameterType(type: SomeType | undefined): string {
  const text = code(type);
  if (text.length <= lineWidth) return text;
  if (type?.type === "intersection") return type.types.map(code).join(" &\n    ");
  const fields = type?.type === "reflection" ? type.declaration.children : undefined;
  const lines = fields?.map((one) => `    ${one.name}${one.flags.isOptional ? "?" : ""}: ${code(one.type)};\n`);
  return lines === undefined ? text : `{\n${lines.join("")}  }`;
}

function generics(parameters: readonly TypeParameterReflection[] = []): string {
  const shown = parameters.map(({ name, type, default: otherwise }) =>
    [name, type && `extends ${code(type)}`, otherwise && `= ${code(otherwise)}`].filter(Boolean).join(" "),
  );
  return shown.length === 0 ? "" : `<${shown.join(", ")}>`;
}

function code(type: SomeType | undefined): string {
  // TypeDoc prints the type of a constructor like that of a function.
  const isNew =
    type?.type === "reflection" && type.declaration.signatures?.[0]?.kindOf(ReflectionKind.ConstructorSignature);
  let text = type?.toString() ?? "unknown";
  // TypeDoc prints a method of an object literal as a field of the type `any`.
  for (const { name, signatures = [] } of literalsIn([type]).flatMap(({ children = [] }) => children)) {
    if (signatures.length > 0) text = text.replace(`${name}: any`, () => signatures.map(signature).join("; "));
  }
  return (isNew === true ? "new " : "") + plain(text);
}

/** Removes the parts of a type that tell a caller nothing. */
function plain(type: string): string {
  return type.replaceAll(/\breadonly |\\?<`?(?:ArrayBufferLike|CfProperties<unknown>)`?\\?>/g, "");
}

/** The second word tells the manual's tests that the block is no example. */
function codeBlock(text: string): string {
  return `\`\`\`ts signature\n${text}\n\`\`\``;
}

function sentence(text: string): string {
  return text.replace(/\.?$/, ".");
}
