/**
 * Finds the stored numbers that parsing would change.
 *
 * `JSON.parse` and `JSON.stringify` round a 64-bit id, and write `1.10` as `1.1`. An update reads a value and writes it
 * again, so it must keep these digits, or refuse.
 */

/** JSON that is stored as this text, so that its numbers keep their digits. */
export class JsonText {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }

  toJSON(): unknown {
    return JSON.parse(this.text);
  }
}

/** Finds the strings and numbers in JSON text. A reviver gets their source text too, but takes about twice as long. */
const stringOrNumber = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;
/** Matches each number that parsing rounds. A match inside a string is harmless. */
const longNumber = /(?:^|[:,[\s])-?\d(?:[\d.]{15}|[\d.]*e[+-]?\d{3})/i;

/** Parses valid JSON. A number that would be written differently, such as `1.10` or a 64-bit id, becomes a `JsonText`. */
export function parseExactly(text: string): unknown {
  const numbers: unknown[] = [];
  const indexed = text.trim().replaceAll(stringOrNumber, (token) => {
    if (token.startsWith('"')) return token;
    return String(numbers.push(String(Number(token)) === token ? Number(token) : new JsonText(token)) - 1);
  });
  const restore = (json: unknown): unknown => {
    if (typeof json === "number") return numbers[json];
    if (typeof json !== "object" || json === null) return json;
    const fields = json as Record<string, unknown>;
    for (const name of Object.keys(fields)) fields[name] = restore(fields[name]);
    return json;
  };
  return restore(JSON.parse(indexed));
}

/** The numbers of valid JSON whose values parsing changes. */
export function roundedIn(text: string): string[] {
  if (!longNumber.test(text)) return [];
  return (text.match(stringOrNumber) ?? []).filter((token) => !token.startsWith('"') && isRounded(token));
}

/** Some languages write each double with 17 digits, such as 0.10000000000000001. Parsing loses nothing of these. */
export function isRounded(token: string): boolean {
  const number = Number(token);
  const digits = significant(token);
  if (digits === significant(String(number))) return false;
  const isLongInteger = Math.abs(number) > Number.MAX_SAFE_INTEGER && !/e/i.test(token);
  return isLongInteger || digits.length > 17 || number === 0 || !Number.isFinite(number);
}

function significant(token: string): string {
  return /[1-9](?:\d*[1-9])?/.exec(token.replaceAll(/e.*|\./gi, ""))?.[0] ?? "";
}

/** Like `JSON.stringify`, for JSON that has `JsonText` in it. */
export function exactText(json: unknown): string {
  if (json instanceof JsonText) return json.text;
  if (!hasText(json)) return JSON.stringify(json);
  if (Array.isArray(json)) return `[${json.map(exactText).join()}]`;
  const fields = Object.entries(json).filter(([, one]) => one !== undefined);
  return `{${fields.map(([name, one]) => `${JSON.stringify(name)}:${exactText(one)}`).join()}}`;
}

function hasText(json: unknown): json is object {
  if (typeof json !== "object" || json === null) return false;
  if (Array.isArray(json)) return json.some(hasText);
  for (const name in json) if (hasText((json as Record<string, unknown>)[name])) return true;
  return json instanceof JsonText;
}
