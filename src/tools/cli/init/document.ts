/** Edits a JSON, JSONC or TOML file in place, so that its comments and its layout stay. */

import { CliError, exitCode } from "../exit.ts";
import { readSource } from "../files/decode-text.ts";
import { jsonc } from "./jsonc.ts";
import type { Path, Syntax } from "./syntax.ts";
import { toml } from "./toml.ts";

/** A file as it will be written. */
export interface FileChange {
  readonly file: string;
  readonly text: string;
  /** One line for each edit, which the user sees before the file is written. Empty if nothing changes. */
  readonly changes: readonly string[];
}

export class Document<Content> implements FileChange {
  readonly file: string;
  readonly changes: string[] = [];
  /** What the file contained before the edits. */
  readonly original: Content;
  private readonly syntax: Syntax;
  private readonly byteOrderMark: string;
  private readonly lineEnd: string;
  private body: string;

  constructor(file: string, text = readSource(file)) {
    this.file = file;
    this.syntax = file.endsWith(".toml") ? toml : jsonc;
    this.byteOrderMark = text.startsWith("\uFEFF") ? "\uFEFF" : "";
    this.lineEnd = text.includes("\r\n") ? "\r\n" : "\n";
    this.body = text.slice(this.byteOrderMark.length).replaceAll("\r\n", "\n");
    this.original = this.current;
  }

  /** What the file contains with the edits so far. */
  get current(): Content {
    return (this.get([]) ?? {}) as Content;
  }

  get text(): string {
    return this.byteOrderMark + this.body.replaceAll("\n", this.lineEnd);
  }

  /**
   * Sets the value at `path`, and creates the tables that are missing along that path. In TOML it can replace only a
   * plain value.
   */
  set(path: Path, value: unknown): void {
    const before = this.get(path);
    this.body = this.syntax.set(this.body, path, value);
    const name = path.filter((key) => typeof key === "string").join(".");
    const json = JSON.stringify(value);
    if (JSON.stringify(this.get(path)) !== json) throw this.error(`${name} could not be set`);
    this.changes.push(`${name}: ${json}${before === undefined ? "" : ` (was ${JSON.stringify(before)})`}`);
  }

  setDefault(path: Path, value: unknown): void {
    if (this.get(path) === undefined) this.set(path, value);
  }

  append(path: Path, item: unknown): void {
    const list = this.get(path) ?? [];
    if (!Array.isArray(list)) throw this.error(`${path.join(".")} must be a list`);
    this.set([...path, list.length], item);
  }

  error(problem: string, hint?: string): CliError {
    return new CliError(`${this.file}: ${problem}. Nothing was changed.`, exitCode.usage, hint);
  }

  private get(path: Path): unknown {
    try {
      const root = this.syntax.parse(this.body);
      return path.reduce((table, key) => (table as Record<string, unknown> | undefined)?.[key], root);
    } catch (error) {
      throw this.error((error as Error).message);
    }
  }
}
