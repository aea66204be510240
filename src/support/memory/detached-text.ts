/** Copies a text before it is remembered. */

/**
 * Returns an equal string that shares no memory with the original. In V8 a slice of a longer text, such as a field of
 * an upload, keeps all of that text in memory for as long as the slice is in a cache.
 */
export function detachedText(text: string): string {
  return JSON.parse(JSON.stringify(text)) as string;
}
