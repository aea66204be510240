/** Copies a text before it is remembered. */

/** In V8 a part of a longer text, such as a field of an upload, keeps all of that text in memory. */
export function ownText(text: string): string {
  return JSON.parse(JSON.stringify(text)) as string;
}
