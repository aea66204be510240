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
import { type Item, type Sections, typesOf, typesUsedBy } from "./arrange.ts";
import { anchorOf, listItem, paragraphs } from "./markdown.ts";

const lineWidth = 90;
const maxChoices = 20;
const callable = ReflectionKind.Method | ReflectionKind.Function | ReflectionKind.Constructor;
const types = ReflectionKind.Class | ReflectionKind.Interface | ReflectionKind.TypeAlias;
const tagLabels: Readonly<Record<string, string>> = { "@returns": "Returns", "@throws": "Throws" };

export class Page {
  private readonly context: MarkdownThemeContext;
  private readonly sections: Sections;
  private readonly headings = new Map<Reflection, string>();

  constructor(context: MarkdownThemeContext, sections: Sections) {
    this.context = context;
    this.sections = sections;
    // Anchors ignore case, so `collection()` and `Collection` would share one. The method keeps it.
    const declarations = [...sections.values()].flat().map(({ declaration }) => declaration);
    const taken = new Set([...sections.keys()].map(anchorOf));
    for (const one of declarations.toSorted((a, b) => Number(a.kindOf(types)) - Number(b.kindOf(types)))) {
      const name = one.kindOf(callable) ? `${one.name}()` : one.name;
      const heading = taken.has(anchorOf(name)) ? `${name} (type)` : name;
      taken.add(anchorOf(heading));
      this.headings.set(one, heading);
    }
    context.urlTo = (reflection) => `#${anchorOf(this.headings.get(reflection) ?? reflection.name)}`;
  }

  toString(): string {
    const contents = [...this.sections].map(([heading, items]) => {
      const links = items.filter(({ isNamed }) => isNamed).map(({ declaration }) => this.link(declaration));
      return `- **[${heading}](#${anchorOf(heading)})**: ${links.join(", ")}`;
    });
    const sections = [...this.sections].flatMap(([heading, items]) => [
      `## ${heading}`,
      ...items.map((item) => this.item(item)),
    ]);
    return paragraphs(contents.join("\n"), ...sections);
  }

  private link(declaration: DeclarationReflection): string {
    return `[\`${declaration.name}\`](${this.context.urlTo(declaration)})`;
  }

  private item({ declaration, members, isBrief }: Item): string {
    const heading = `### ${this.headings.get(declaration)}`;
    if (declaration.kindOf(callable)) return paragraphs(heading, this.call(declaration));
    const text = this.comment(declaration.comment ?? declaration.getSignature?.comment);
    if (isBrief) return paragraphs(heading, text);
    const bases = (declaration.extendedTypes ?? []).flatMap((type) => {
      const base = type.type === "reference" ? type.reflection : undefined;
      return base?.isDeclaration() && this.headings.has(base) ? [base] : [];
    });
    const inBase = (name: string) => bases.some(({ children = [] }) => children.some((one) => one.name === name));
    const own = members.filter((one) => !one.isDeprecated() && !(one.inheritedFrom && inBase(one.name)));
    const methods = own.filter((one) => one.kindOf(callable));
    return paragraphs(
      heading,
      this.definition(declaration),
      // A type without a comment inherits that of a base, which may not fit it.
      !bases.some(({ comment }) => this.comment(comment) === text) && text,
      bases.length > 0 && `It also has the members of ${bases.map((base) => this.link(base)).join(", ")}.`,
      this.fields([...own.filter((one) => !one.kindOf(callable)), ...describedFields(typesOf(declaration))]),
      declaration.kindOf(ReflectionKind.TypeAlias) && this.related(declaration),
      ...methods.map((method) => {
        const name = method.kindOf(ReflectionKind.Constructor) ? "new " : "";
        const title = name === "" ? `${declaration.name}.${method.name}` : name + declaration.name;
        return paragraphs(`#### ${title}()`, this.call(method));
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
  private call(declaration: DeclarationReflection): string {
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
      ...groups.flatMap(({ lines, text }) => [codeBlock(lines.join("\n")), text]),
      this.fields(describedFields(typesOf(declaration))),
      this.related(declaration),
    );
  }

  /** Links the types of a code block, which can't have links itself. */
  private related(declaration: DeclarationReflection): string {
    const used = typesUsedBy(declaration).filter((one) => this.headings.has(one) && one.name !== "Bytes");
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
    const isLong = own?.type === "intersection" && code(own).length > lineWidth;
    return `${flags.isRest ? "..." : ""}${shown}${mark}: ${isLong ? own.types.map(code).join(" &\n    ") : code(own)}`;
  });
  const result = isConstructor ? "" : `: ${code(type)}`;
  const line = `${start}(${list.join(", ")})${result}`;
  return line.length <= lineWidth || list.length === 0 ? line : `${start}(\n  ${list.join(",\n  ")},\n)${result}`;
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
  return (isNew === true ? "new " : "") + plain(type?.toString() ?? "unknown");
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
