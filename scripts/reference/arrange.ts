/** Assigns a module's exports to the sections of its outline. */

import {
  DeclarationReflection,
  makeRecursiveVisitor,
  type ProjectReflection,
  ReflectionKind,
  type SomeType,
} from "typedoc";
import type { Outline } from "./outlines.ts";

/** An export or a member with its own heading. */
export interface Item {
  readonly declaration: DeclarationReflection;
  /** The members that are described with it. */
  readonly members: readonly DeclarationReflection[];
  /** False for a type that is here only because the section uses it. */
  readonly isNamed: boolean;
  /** Whether only its comment is shown. */
  readonly isBrief: boolean;
}

export type Sections = ReadonlyMap<string, readonly Item[]>;

/** Throws if the outline names something that does not exist, or has no place for an export. */
export function arrange(project: ProjectReflection, outline: Outline): Sections {
  const { spread, brief = [], omitted = [] } = outline;
  for (const one of project.children?.filter(({ name }) => omitted.includes(name)) ?? []) project.removeReflection(one);
  const exported = project.children ?? [];
  const spreadMembers = exported.filter(({ name }) => spread.includes(name)).flatMap(membersOf);
  const unplaced = new Set([...exported, ...spreadMembers.filter((one) => !one.kindOf(ReflectionKind.Constructor))]);

  const take = (declaration: DeclarationReflection, isNamed: boolean): Item => {
    unplaced.delete(declaration);
    const isBrief = brief.includes(declaration.name);
    const own = isBrief ? [] : membersOf(declaration);
    const isSpread = spread.includes(declaration.name);
    return {
      declaration,
      isNamed,
      isBrief,
      members: own.filter((one) => !isSpread || one.kindOf(ReflectionKind.Constructor)),
    };
  };
  const takeNamed = (name: string): Item => {
    const found = [...unplaced].find((one) => one.name === name);
    if (found === undefined) throw new Error(`The outline "${outline.name}" names ${name}, which is not exported.`);
    return take(found, true);
  };

  const named = Object.entries(outline.sections);
  const sections = new Map(named.map(([heading, names]) => [heading, names.split(" ").map(takeNamed)]));
  for (const items of sections.values()) {
    // The loop also visits the items that it appends.
    for (const { declaration, members } of items) {
      for (const used of [declaration, ...members].flatMap(typesUsedBy)) {
        if (unplaced.has(used)) items.push(take(used, false));
      }
    }
  }
  if (unplaced.size > 0) {
    const names = [...unplaced].map(({ name }) => name).join(", ");
    throw new Error(`Add these to the outline "${outline.name}" in scripts/reference/outlines.ts: ${names}`);
  }
  return sections;
}

/** Leaves out members that are named by symbols, and what a class inherits or constructs without arguments. */
function membersOf(owner: DeclarationReflection): DeclarationReflection[] {
  return (owner.children ?? []).filter((member) => {
    if (/^[[~]/.test(member.name)) return false;
    if (owner.kindOf(ReflectionKind.Class) && member.inheritedFrom !== undefined) return false;
    return !member.kindOf(ReflectionKind.Constructor) || (member.signatures?.[0]?.parameters ?? []).length > 0;
  });
}

/** The types in a declaration's own type, its bases and its signatures. */
export function typesOf(declaration: DeclarationReflection): SomeType[] {
  const ofSignatures = declaration
    .getNonIndexSignatures()
    .flatMap(({ parameters = [], typeParameters = [], type }) => [
      ...[...parameters, ...typeParameters].map((one) => one.type),
      type,
    ]);
  return [declaration.type, ...(declaration.extendedTypes ?? []), ...ofSignatures].filter((one) => one !== undefined);
}

/** The exports that these types name, also within object literals. */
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
