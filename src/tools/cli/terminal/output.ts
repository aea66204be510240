/** Prints results for people on a terminal, and exact bytes or JSON for programs. */

import { clearProgress } from "./progress.ts";
import { writeOutput } from "./stdout.ts";
import { visible, visibleBytes, visibleJson } from "./visible.ts";

export type Colour = "bold" | "dim" | "red" | "green" | "yellow";

const colours: Readonly<Record<Colour, number>> = { bold: 1, dim: 2, red: 31, green: 32, yellow: 33 };

export interface OutputOptions {
  readonly json: boolean;
  readonly colour: boolean;
}

export class Output {
  readonly isJson: boolean;
  /** Whether a person reads the output. */
  readonly isTerminal = process.stdout.isTTY;
  readonly hasColour: boolean;

  constructor({ json, colour }: OutputOptions) {
    this.isJson = json;
    const { NO_COLOR: noColour = "", TERM: terminal } = process.env;
    this.hasColour = colour && noColour === "" && terminal !== "dumb";
  }

  /** Prints a line of text, without its control characters. */
  async line(text: string, colour?: Colour): Promise<void> {
    await this.write(`${this.paint(visible(text, "\t"), colour, this.isTerminal)}\n`);
  }

  /** Prints a value: its exact bytes into a pipe or file, and on a terminal what can be shown. */
  async value(bytes: Uint8Array): Promise<void> {
    if (!this.isTerminal) {
      await this.write(bytes);
      return;
    }
    const text = visibleBytes(bytes, "\n\t");
    await this.write(text.endsWith("\n") || text === "" ? text : `${text}\n`);
  }

  /** Prints a value as one line of JSON. */
  async json(value: unknown): Promise<void> {
    await this.jsonLines([value]);
  }

  /** Prints each value as a line of JSON, with one write for all. */
  async jsonLines(values: readonly unknown[]): Promise<void> {
    const texts = values.map((value) => JSON.stringify(value));
    await this.write(texts.map((text) => `${this.isTerminal ? visibleJson(text) : text}\n`).join(""));
  }

  /** Prints a message to standard error. */
  note(text: string, colour: Colour = "dim"): void {
    process.stderr.write(`${this.paint(visible(text, "\n"), colour, process.stderr.isTTY)}\n`);
  }

  async table(rows: readonly (readonly string[])[]): Promise<void> {
    await this.write(`${this.formatTable(rows).join("\n")}\n`);
  }

  /** Aligns the cells. The first row is the header. */
  formatTable(rows: readonly (readonly string[])[]): string[] {
    const shown = rows.map((row) => row.map((cell) => visible(cell)));
    const widths =
      shown[0]?.map((_, column) => shown.reduce((max, row) => Math.max(max, widthOf(row[column] ?? "")), 0)) ?? [];
    return shown.map((row, position) => {
      const cells = row.map((cell, column) => cell + " ".repeat((widths[column] ?? 0) - widthOf(cell)));
      return this.paint(cells.join("  ").trimEnd(), position === 0 ? "bold" : undefined, this.isTerminal);
    });
  }

  async write(data: string | Uint8Array): Promise<void> {
    await writeOutput(data);
  }

  private paint(text: string, colour: Colour | undefined, isTerminal: boolean): string {
    if (colour === undefined || !this.hasColour || !isTerminal) return text;
    return `\u001B[${colours[colour]}m${text}\u001B[0m`;
  }
}

/** The output of one among several groups. Each line names that group. */
export class GroupOutput extends Output {
  private readonly group: string;

  constructor({ isJson, hasColour }: Output, group: string) {
    super({ json: isJson, colour: hasColour });
    this.group = group;
  }

  override line(text: string, colour?: Colour): Promise<void> {
    clearProgress();
    return super.line(`${this.group}: ${text}`, colour);
  }

  override json(value: object): Promise<void> {
    clearProgress();
    return super.json({ ...value, group: this.group });
  }

  override note(text: string, colour?: Colour): void {
    clearProgress();
    super.note(`${this.group}: ${text}`, colour);
  }

  override table(rows: readonly (readonly string[])[]): Promise<void> {
    clearProgress();
    return super.table(rows.map((row, at) => [at === 0 ? "GROUP" : this.group, ...row]));
  }
}

/** East Asian characters and emoji take two columns, combining marks none. */
function widthOf(text: string): number {
  if (/^[ -~]*$/.test(text)) return text.length;
  const wide =
    /[\u1100-\u115F\u2E80-\uA4CF\uAC00-\uD7A3\uF900-\uFAFF\uFE30-\uFE6F\uFF00-\uFF60\uFFE0-\uFFE6]|\p{Emoji_Presentation}/u;
  return Array.from(text).reduce((sum, character) => {
    if (/\p{M}/u.test(character)) return sum;
    return sum + (wide.test(character) ? 2 : 1);
  }, 0);
}
