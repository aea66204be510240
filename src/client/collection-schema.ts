/**
 * Converts between the values of a schema and their stored JSON.
 *
 * A Standard Schema converts in one direction only, from input to output. So a write has to find JSON that the schema reads as
 * the intended output, and proves it by reading that JSON before it is stored.
 */

import {
  copyOf,
  differences,
  fieldAt,
  isEqual,
  lossyText,
  type Path,
  pathText,
  withFields,
} from "./collection-paths.ts";
import { RaftError } from "./errors.ts";
import type { ClientEntry } from "./types.ts";

/** The part of Standard Schema, version 1, that a collection uses. Zod, Valibot and ArkType implement it. */
export interface StandardSchema<Input = unknown, Output = Input> {
  readonly "~standard": {
    readonly validate: (value: unknown) => SchemaResult<Output> | Promise<SchemaResult<Output>>;
    readonly types?: { readonly input: Input; readonly output: Output } | undefined;
  };
}

type SchemaResult<Output> =
  | { readonly value: Output; readonly issues?: undefined }
  | { readonly issues: readonly SchemaIssue[] };

interface SchemaIssue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

interface Issue {
  readonly path: Path;
  readonly message: string;
}

interface Checked {
  readonly value?: unknown;
  /** Empty if the value is valid. */
  readonly issues: readonly Issue[];
  readonly cause?: unknown;
}

/** A schema may report its issues a few at a time. This bounds the search for a form that it accepts. */
const maxRounds = 16;

/** A schema, with the key that its errors name. */
export class KeySchema {
  readonly #schema: StandardSchema;
  readonly #key: string;

  constructor(schema: StandardSchema, key: string) {
    this.#schema = schema;
    this.#key = key;
  }

  jsonIn(entry: ClientEntry): unknown {
    try {
      return entry.json();
    } catch (error) {
      throw this.error({ issues: [{ path: [], message: "It is not JSON." }], cause: error }, true);
    }
  }

  async decode(json: unknown): Promise<unknown> {
    return this.outputOf(await this.checkWithDates(json), true);
  }

  /** Returns the JSON to store for an input. */
  async encode(given: unknown): Promise<unknown> {
    // This refuses a cycle, which the copy would follow. The caller may change its object while the schema works.
    lossyText(given);
    const input = copyOf(given);
    return await this.jsonFor(this.outputOf(await this.check(input)), input);
  }

  /**
   * Finds JSON that reads as `output`. It starts with the output, which has the generated defaults and lacks unknown fields.
   * If a field does not read back, the schema transforms it, and its input takes its place. If that is not enough, the input of
   * the enclosing field does.
   */
  async jsonFor(output: unknown, input: unknown): Promise<unknown> {
    let form = output;
    let first: readonly Path[] | undefined;
    for (let round = 0; round < maxRounds; round += 1) {
      const json: unknown = JSON.parse(lossyText(form));
      const paths = await this.misread(json, output);
      if (paths.length === 0) return json;
      const tried = form;
      const isTried = (path: Path): boolean => isEqual(fieldAt(tried, path), fieldAt(input, path));
      // The error names a field that fails in both forms, before wider replacements make other fields fail too.
      if (paths.some(isTried)) first ??= paths.filter(isTried);
      if (isTried([])) break;
      const widen = (path: Path): Path => (isTried(path) ? widen(path.slice(0, -1)) : path);
      const untried = paths.filter((path) => !isTried(path));
      form = withFields(form, untried.length > 0 ? untried : paths.map(widen), (path) => fieldAt(input, path));
    }
    const message = "The schema would not read the same value back from JSON.";
    throw this.error({ issues: (first ?? [[]]).map((path) => ({ path, message })) });
  }

  /** The fields of the JSON that are invalid, or do not read as those of `output`. */
  async misread(json: unknown, output: unknown): Promise<Path[]> {
    const { value, issues } = await this.checkWithDates(json);
    return issues.length > 0 ? issues.map(({ path }) => path) : differences(value, output);
  }

  /** JSON has dates as text. Where the schema refuses a date or the text of one, this offers it the other form. */
  async checkWithDates(given: unknown): Promise<Checked> {
    const tried = new Set<string>();
    for (let input = given; ;) {
      const result = await this.check(input);
      if (result.issues.length === 0) return result;
      const fresh = result.issues.filter(({ path }) => !tried.has(pathText(path)));
      const refused = input;
      const paths = fresh.map(({ path }) => path);
      input = withFields(refused, paths, (path) => copyOf(fieldAt(refused, path), otherDateForm));
      if (fresh.length === 0 || isEqual(input, refused)) return result;
      for (const path of paths) tried.add(pathText(path));
    }
  }

  async check(input: unknown): Promise<Checked> {
    try {
      // A schema may change its input, or return it.
      const result = await this.#schema["~standard"].validate(copyOf(input));
      if (result.issues === undefined) return { value: result.value, issues: [] };
      const issues = Array.from(result.issues, ({ message, path = [] }) => ({
        message,
        path: Array.from(path, (part) => (typeof part === "object" ? part.key : part)),
      }));
      return { issues: issues.length > 0 ? issues : [{ path: [], message: "The schema refuses it." }] };
    } catch (error) {
      // An async check may call the store, whose failure says nothing about the value.
      if (error instanceof RaftError) throw error;
      return { issues: [{ path: [], message: `The schema threw ${String(error)}` }], cause: error };
    }
  }

  outputOf(result: Checked, stored = false): unknown {
    if (result.issues.length > 0) throw this.error(result, stored);
    return result.value;
  }

  error({ issues: found, cause }: Checked, stored = false): RaftError {
    const issues = found.map(({ path, message }) => ({ field: pathText(path), message }));
    const { field = "", message = "" } = issues[0] ?? {};
    const subject = `The ${stored ? "stored" : "new"} value of ${JSON.stringify(this.#key)}`;
    const sentence = `${subject} is invalid${field && ` in \`${field}\``}: ${message}`;
    const facts = { key: this.#key, field, issues };
    return new RaftError(stored ? "invalid_stored_value" : "invalid_value", sentence, { facts, cause });
  }
}

function otherDateForm(value: unknown): unknown {
  if (value instanceof Date) return value.toJSON() || value;
  return typeof value === "string" && new Date(value).toJSON() === value ? new Date(value) : value;
}
