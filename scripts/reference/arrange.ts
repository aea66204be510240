/** Assigns the exports of each module to the pages and sections of its outline. */

import {
  DeclarationReflection,
  makeRecursiveVisitor,
  ReflectionKind,
  type SomeType,
  type TypeParameterReflection,
} from "typedoc";
import type { Outline, PageOutline } from "./outlines.ts";

/** An export or a member with its own heading. */
export interface Item {
  readonly declaration: DeclarationReflection;
  /** The members that are described with it. */
  readonly members: readonly DeclarationReflection[];
  /** False for a type that is here only because the section uses it. */
  readonly isNamed: boolean;
  /** Whether only its comment is shown. */
  readonly isBrief: boolean;
  readonly isExported: boolean;
}

export interface ArrangedPage extends Omit<PageOutline, "sections"> {
  /** The first page of the same outline, which lists the exports of all its pages. */
  readonly entryPage: string;
  readonly sections: ReadonlyMap<string, readonly Item[]>;
}

/** Throws if an outline names something that does not exist, or has no place for an export. */
export function arrange(
  modules: ReadonlyMap<Outline, DeclarationReflection>,
  unexported: readonly DeclarationReflection[],
): ArrangedPage[] {
  // An unexported type is defined once, even if several modules use it.
  const unplacedTypes = new Set(unexported);
  return [...modules].flatMap(([outline, module]) => arrangeModule(module, outline, unplacedTypes));
}

function arrangeModule(
  { children: exported = [] }: DeclarationReflection,
  { entry, pages, spread = [], brief = [] }: Outline,
  unplacedTypes: Set<DeclarationReflection>,
): ArrangedPage[] {
  const spreadMembers = exported.filter(({ name }) => spread.includes(name)).flatMap(membersOf);
  const unplaced = new Set([...exported, ...spreadMembers.filter((one) => !one.kindOf(ReflectionKind.Constructor))]);

  const take = (declaration: DeclarationReflection, isNamed: boolean): Item => {
    const isExported = unplaced.delete(declaration);
    unplacedTypes.delete(declaration);
    const isBrief = brief.includes(declaration.name);
    const own = isBrief ? [] : membersOf(declaration);
    const isSpread = spread.includes(declaration.name);
    const members = own.filter((one) => !isSpread || one.kindOf(ReflectionKind.Constructor));
    return { declaration, isNamed, isBrief, isExported, members };
  };
  const takeNamed = (name: string): Item => {
    const found = [...unplaced].find((one) => one.name === name);
    if (found === undefined) throw new Error(`The outline of ${entry} names ${name}, which is not exported.`);
    return take(found, true);
  };

  const arranged = pages.map((page) => ({
    ...page,
    entryPage: pages[0].name,
    sections: new Map(
      Object.entries(page.sections).map(([heading, names]) => [heading, names.split(" ").map(takeNamed)]),
    ),
  }));
  for (const items of arranged.flatMap(({ sections }) => [...sections.values()])) {
    // The loop also visits the items that it appends.
    for (const { declaration, members, isBrief } of items) {
      for (const used of isBrief ? [] : [declaration, ...members].flatMap(typesUsedBy)) {
        // The export `Wrapped` also stands for the unexported class of that name.
        if (unplaced.has(used) || (unplacedTypes.has(used) && !brief.includes(used.name)))
          items.push(take(used, false));
      }
    }
    items.sort((a, b) => Number(b.isExported) - Number(a.isExported));
  }
  if (unplaced.size > 0) {
    const names = [...unplaced].map(({ name }) => name).join(", ");
    throw new Error(`Add these to the outline of ${entry} in scripts/reference/outlines.ts: ${names}`);
  }
  return arranged;
}

/** Leaves out members that are named by symbols, and what a class inherits or constructs without arguments. */
function membersOf(owner: DeclarationReflection): DeclarationReflection[] {
  return (owner.children ?? []).filter((member) => {
    if (/^[[~]/.test(member.name)) return false;
    if (owner.kindOf(ReflectionKind.Class) && member.inheritedFrom !== undefined) return false;
    return !member.kindOf(ReflectionKind.Constructor) || (member.signatures?.[0]?.parameters ?? []).length > 0;
  });
}

/** The types in a declaration's own type, its type parameters, its bases and its signatures. */
export function typesOf(declaration: DeclarationReflection): SomeType[] {
  const ofSignatures = declaration
    .getAllSignatures()
    .flatMap(({ parameters = [], typeParameters, type }) => [
      ...parameters.map((one) => one.type),
      ...boundsOf(typeParameters),
      type,
    ]);
  const { type, typeParameters, extendedTypes = [] } = declaration;
  return [type, ...boundsOf(typeParameters), ...extendedTypes, ...ofSignatures].filter((one) => one !== undefined);
}

function boundsOf(parameters: readonly TypeParameterReflection[] = []): (SomeType | undefined)[] {
  return parameters.flatMap((one) => [one.type, one.default]);
}

/** The declarations that these types name, also within object literals. */
export function typesUsedBy(declaration: DeclarationReflection): DeclarationReflection[] {
  const found: DeclarationReflection[] = [];
  const visitor = makeRecursiveVisitor({
    reference: ({ reflection }) => {
      if (reflection instanceof DeclarationReflection) found.push(reflection);
    },
    reflection: ({ declaration: literal }) => {
      found.push(...[literal, ...(literal.children ?? [])].flatMap(typesUsedBy));
    },
  });
  for (const type of typesOf(declaration)) type.visit(visitor);
  return [...new Set(found)];
}
