/** Finds a member name that a JSON object has twice. `JSON.parse` silently drops the first of the two. */

const structure = /["{}[\]]/g;
const colonNext = /\s*:/y;

/** `text` must be valid JSON. Undefined if all names are unique. */
export function repeatedName(text: string): string | undefined {
  /** The names of each open object, and undefined for each open array. */
  const open: (Set<string> | undefined)[] = [];
  structure.lastIndex = 0;
  for (let found = structure.exec(text); found !== null; found = structure.exec(text)) {
    const [sign] = found;
    if (sign === "{") open.push(new Set());
    else if (sign === "[") open.push(undefined);
    else if (sign !== '"') open.pop();
    else {
      const end = stringEnd(text, found.index);
      structure.lastIndex = end;
      colonNext.lastIndex = end;
      if (!colonNext.test(text)) continue;
      const given = text.slice(found.index + 1, end - 1);
      const name = given.includes("\\") ? (JSON.parse(`"${given}"`) as string) : given;
      const names = open.at(-1);
      if (names?.has(name) === true) return name;
      names?.add(name);
    }
  }
  return undefined;
}

/** The position after the string that begins at `start`, or the length of a text that ends within it. */
export function stringEnd(text: string, start: number): number {
  for (let at = text.indexOf('"', start + 1); at !== -1; at = text.indexOf('"', at + 1)) {
    let backslashes = 0;
    while (text[at - 1 - backslashes] === "\\") backslashes += 1;
    if (backslashes % 2 === 0) return at + 1;
  }
  return text.length;
}
