/** The contract of the editors for JSONC and TOML. */

/** The keys that lead to a value. A number is a position in a list. */
export type Path = readonly (string | number)[];

export interface Syntax {
  /** Throws an `Error` that names the line of a syntax error. */
  parse(text: string): unknown;
  set(text: string, path: Path, value: unknown): string;
}

/** Wraps a value in the tables and lists that a path names. */
export function nest(path: Path, value: unknown): unknown {
  return path.reduceRight((inner, key) => (typeof key === "number" ? [inner] : { [key]: inner }), value);
}

export function insert(text: string, offset: number, addition: string): string {
  return text.slice(0, offset) + addition + text.slice(offset);
}
