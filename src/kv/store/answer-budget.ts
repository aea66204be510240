/** Limits the size of an answer. */

import { keepExample } from "../../bytes/hidden-classes.ts";
import { utf8Bytes } from "../../bytes/utf8.ts";

/** Once it is exceeded, the answer is invalid and must be refused. */
export class AnswerBudget {
  /** False if texts count by their characters, as they do for commands before `exactRules`. */
  readonly inBytes: boolean;
  private left: number;

  constructor(bytes: number, inBytes = true) {
    this.left = bytes;
    this.inBytes = inBytes;
  }

  /** The size of a content type, which is ASCII, and metadata. */
  sizeOf({ contentType, metadata }: { readonly contentType: string; readonly metadata: string }): number {
    return contentType.length + (this.inBytes ? utf8Bytes(metadata) : metadata.length);
  }

  get isExceeded(): boolean {
    return this.left < 0;
  }

  /** The bytes that are not used up. Negative if it is exceeded. */
  get remaining(): number {
    return this.left;
  }

  /** True if this many bytes would fit. */
  allows(bytes: number): boolean {
    return bytes <= this.left;
  }

  /** Uses up some bytes. Returns false if the budget is exceeded now, or was before. */
  take(bytes: number): boolean {
    this.left -= bytes;
    return this.left >= 0;
  }

  exceed(): void {
    this.left = Number.NEGATIVE_INFINITY;
  }
}

keepExample(new AnswerBudget(1));
