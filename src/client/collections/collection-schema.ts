/**
 * Converts between the values of a schema and their stored JSON.
 *
 * A collection validates each value with the user's Standard Schema, such as one of Zod. A schema turns an input into
 * an output, and may strip, fill or convert fields on the way.
 *
 * The input may have a secret that the schema removes, so the stored JSON is derived from the output alone. Each read
 * passes that JSON through the schema again. So a write first proves that this gives the same output, and is refused as
 * "misread" otherwise.
 */

import { pathText } from "../../support/json/json-loss.ts";
import { copyOf, differences, fieldAt, isEqual, lossyText, type Path, withFields } from "./collection-paths.ts";
import { RaftError } from "../base/errors.ts";
import type { ClientEntry } from "../base/types.ts";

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

/** The result of a check, with the form of the value that the schema got. */
type Offered = Checked & { readonly input: unknown };

const unreadable =
  "The schema's output is stored as JSON, and would not read back as itself. " +
  "Convert the value before the write, and let the schema describe the result.";

/** A schema, with the key that its errors name. */
export class KeySchema {
  readonly #schema: StandardSchema;
  readonly #key: string;
  /** The last output of `decode`. It shows which fields the schema parses from text into a number or a boolean. */
  #read: unknown;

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
    return (this.#read = this.#outputOf(await this.#checkConverting(json, asDate), true));
  }

  /** Returns the JSON to store for an input, or throws if that would read as another value. */
  async encode(given: unknown): Promise<unknown> {
    const output = await this.parse(given);
    const json = await this.jsonOf(output);
    this.refuseMisread((await this.misread(json, output)).paths);
    return json;
  }

  /** Returns the output for a new value, which may have fields of an earlier output. */
  async parse(given: unknown): Promise<unknown> {
    // `lossyText` throws for a cycle, which `copyOf` would follow without end. The value is copied because the caller
    // may change its object while the schema works.
    lossyText(given);
    return this.#outputOf(await this.#checkParsed(copyOf(given)));
  }

  /**
   * Returns the JSON for an output of the schema. Decoding that JSON may give a different value, which `misread`
   * detects.
   */
  async jsonOf(output: unknown): Promise<unknown> {
    return JSON.parse(lossyText((await this.#checkParsed(output)).input));
  }

  refuseMisread(paths: readonly Path[]): void {
    this.#outputOf({ issues: paths.map((path) => ({ path, message: unreadable })) });
  }

  /** The fields of the JSON that are invalid, or do not read as those of `output`. */
  async misread(json: unknown, output: unknown): Promise<{ readonly paths: Path[]; readonly isInvalid: boolean }> {
    const { value, issues } = await this.#checkConverting(json, asDate);
    const isInvalid = issues.length > 0;
    return { paths: isInvalid ? issues.map(({ path }) => path) : differences(value, output), isInvalid };
  }

  /**
   * Validates a value that may contain earlier output. A schema that parses `"5"` into 5 refuses the number 5 as input.
   * So a refused field is offered again as JSON and then as text, which counts if the schema parses it back to the same
   * value.
   */
  async #checkParsed(given: unknown): Promise<Offered> {
    const plain = { ...(await this.#check(given)), input: given };
    if (plain.issues.length === 0) return plain;
    let { issues } = plain;
    // A union reports a whole object, whose numbers may have to stay numbers.
    for (const convert of [asJson, asText]) {
      const result = await this.#checkConverting(given, convert);
      const isRestored = (path: Path): boolean => isEqual(fieldAt(result.value, path), fieldAt(given, path));
      const wrong =
        result.issues.length > 0
          ? result.issues.map(({ path }) => path)
          : differences(given, result.input).filter((path) => !isRestored(path));
      if (wrong.length === 0) return result;
      // The error must not name a field that only needed its other form.
      const fields = new Set(wrong.map(pathText));
      // Without an output it is unknown whether the schema would parse a field's text back. So that needs an earlier reading.
      const isMistyped = (path: Path): boolean => {
        const type = typeof fieldAt(given, path);
        return result.issues.length > 0 && ["number", "boolean"].includes(type) && !hasType(this.#read, path, type);
      };
      const left = issues.filter(({ path }) => fields.has(pathText(path)) || isMistyped(path));
      if (left.length + result.issues.length > 0) issues = left.length > 0 ? left : result.issues;
    }
    return { ...plain, issues };
  }

  /** Offers the schema another form of each field that it refuses. */
  async #checkConverting(given: unknown, convert: (leaf: unknown) => unknown): Promise<Offered> {
    const tried = new Set<string>();
    for (let input = given; ;) {
      const result = { ...(await this.#check(input)), input };
      if (result.issues.length === 0) return result;
      const fresh = result.issues.filter(({ path }) => !tried.has(pathText(path)));
      const refused = input;
      const paths = fresh.map(({ path }) => path);
      input = withFields(refused, paths, (path) => copyOf(fieldAt(refused, path), convert));
      if (fresh.length === 0 || isEqual(input, refused)) return result;
      for (const path of paths) tried.add(pathText(path));
    }
  }

  async #check(input: unknown): Promise<Checked> {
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

  #outputOf(result: Checked, stored = false): unknown {
    if (result.issues.length > 0) throw this.error(result, stored);
    return result.value;
  }

  error({ issues: found, cause }: Checked, stored = false): RaftError {
    const issues = found.map(({ path, message }) => ({ field: pathText(path), message }));
    const { field = "", message = "" } = issues[0] ?? {};
    const subject = `The ${stored ? "stored" : "new"} value of ${JSON.stringify(this.#key)}`;
    const text = `${subject} is invalid${field && ` in \`${field}\``}: ${message}`;
    const facts = { key: this.#key, field, issues };
    return new RaftError(stored ? "invalid_stored_value" : "invalid_value", text, { facts, cause });
  }
}

/** Whether the field at a path has this type. Any element of an array can stand for the one in the path. */
function hasType(value: unknown, [name, ...rest]: Path, type: string): boolean {
  if (name === undefined) return typeof value === type;
  const fields: unknown[] = Array.isArray(value) ? value : [fieldAt(value, [name])];
  return fields.some((field) => hasType(field, rest, type));
}

function asJson(value: unknown): unknown {
  if (value instanceof Set || value instanceof Map) return [...value];
  return typeof value === "bigint" || typeof value === "object" ? JSON.parse(lossyText(value)) : value;
}

function asText(value: unknown): unknown {
  return typeof value === "number" || typeof value === "boolean" ? String(value) : asJson(value);
}

function asDate(value: unknown): unknown {
  return typeof value === "string" && new Date(value).toJSON() === value ? new Date(value) : value;
}
