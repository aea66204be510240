/** The messages of a watch of all keys, common to both APIs. */

export interface WatchEvent {
  readonly revision: number;
  readonly key: string;
  /** Null for a delete. */
  readonly value: string | null;
}

export type WatchMessage =
  /** All changes after this revision will follow. */
  | { readonly kind: "created"; readonly revision: number }
  /** `position` is where to resume after the event. `isWhole` means that its revision is complete. */
  | { readonly kind: "event"; readonly event: WatchEvent; readonly position: string; readonly isWhole: boolean }
  /** All changes up to this revision have been sent. */
  | { readonly kind: "progress"; readonly revision: number; readonly position: string }
  /** The next changes were compacted. */
  | { readonly kind: "compacted" }
  /** A sign of life. */
  | { readonly kind: "nothing" };

export interface WatchApi {
  readonly name: string;
  /** @param position where to resume, from an earlier message; null starts with the next change */
  open(url: string, position: string | null, signal: AbortSignal): AsyncIterable<WatchMessage>;
}

/** Splits a stream of text at each `end`, and drops an incomplete last part. */
export async function* split(stream: AsyncIterable<unknown>, end: string): AsyncGenerator<string> {
  const decoder = new TextDecoder();
  let rest = "";
  for await (const chunk of stream) {
    rest += decoder.decode(chunk as Uint8Array, { stream: true });
    const pieces = rest.split(end);
    rest = pieces.pop() ?? "";
    yield* pieces;
  }
}
