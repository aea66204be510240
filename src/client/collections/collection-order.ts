/**
 * Finds the arrays whose elements a schema has sorted or filtered.
 *
 * Hidden data belongs to an element, so an update must know which element of the schema's output comes from which one
 * of its input. In all other arrays, that is the element with the same index.
 */

import { copyOf, fieldAt, fieldOf, isRecord, lossyText, type Path, prefixesOf } from "./collection-paths.ts";
import type { KeySchema } from "./collection-schema.ts";

/**
 * Returns the arrays of `shown` whose elements may be in other places than those of `given`.
 *
 * @param sample an input that the schema accepts, and its output, which have those arrays at the same paths
 */
export async function rearranged(
  schema: KeySchema,
  given: unknown,
  shown: unknown,
  sample: { readonly json: unknown; readonly output: unknown },
): Promise<Set<unknown>> {
  const found = new Set<unknown>();
  let suspects: Path[] = [];
  const visit = (input: unknown, output: unknown, path: Path, isCleared = false): void => {
    if (isRecord(output)) {
      for (const name of Object.keys(output)) {
        if (typeof output[name] === "object") visit(fieldOf(input, name), output[name], [...path, name]);
      }
    } else if (Array.isArray(input) && Array.isArray(output)) {
      if (input.length !== output.length) found.add(output);
      // To trade places, at least two elements must differ from their input.
      else if (!isCleared && input.filter((one, at) => conflicts(one, output[at])).length > 1) suspects.push(path);
      else for (const [at, one] of input.entries()) visit(one, output[at], [...path, at]);
    }
  };
  visit(given, shown, []);
  while (suspects.length > 0) {
    const paths = suspects;
    suspects = [];
    const isMoved = await probe(schema, sample.json, sample.output, paths);
    for (const path of paths) {
      if (isMoved(path)) found.add(fieldAt(shown, path));
      else visit(fieldAt(given, path), fieldAt(shown, path), path, true);
    }
  }
  return found;
}

/** Whether a field that both have differs. A schema also strips and adds fields, which says nothing about order. */
function conflicts(input: unknown, output: unknown): boolean {
  if (input === output || input === undefined || output === undefined) return false;
  if (isRecord(input) && isRecord(output)) {
    return Object.keys(output).some((name) => conflicts(fieldOf(input, name), output[name]));
  }
  if (!Array.isArray(input) || !Array.isArray(output)) return lossyText(input) !== lossyText(output);
  return input.length !== output.length || input.some((one, at) => conflicts(one, output[at]));
}

/** Asks the schema itself: if it gets these arrays in reverse, it must return them in reverse. */
async function probe(
  schema: KeySchema,
  json: unknown,
  output: unknown,
  paths: Path[],
): Promise<(path: Path) => boolean> {
  const [input, expected] = [json, output].map((value) => {
    const copy = copyOf(value);
    for (const list of paths.map((path) => fieldAt(copy, path))) if (Array.isArray(list)) list.reverse();
    return copy;
  });
  const { paths: misread, isInvalid } = await schema.misread(input, expected);
  if (isInvalid) return () => true;
  // A default may be random, so a field that the input lacks proves nothing.
  const wrong = misread.filter((path) => fieldAt(input, path) !== undefined);
  const around = new Set(wrong.flatMap(prefixesOf));
  const whole = new Set(wrong.map(lossyText));
  return (path) => around.has(lossyText(path)) || prefixesOf(path).some((text) => whole.has(text));
}
