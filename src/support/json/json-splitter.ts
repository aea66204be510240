/**
 * Finds the values in JSON text that arrives in pieces, without parsing them.
 *
 * An imported dump, or a stream of requests to etcd's API, can be far larger than the memory of an isolate. So a
 * subclass cuts the text into single values. A piece is one chunk of the text as it arrives. The open value is the one
 * that has begun and is not complete yet.
 */

const [quote, comma, backslash] = [0x22, 0x2c, 0x5c];
const maxParts = 64;

/** How a character changes the depth: 1 for an opening bracket or brace, and -1 for a closing one. */
export type Nesting = -1 | 0 | 1;

function nestingOf(code: number): Nesting {
  if (code === 0x5b || code === 0x7b) return 1;
  return code === 0x5d || code === 0x7d ? -1 : 0;
}

/** Tracks strings and brackets. A subclass decides where values begin and end. */
export abstract class JsonSplitter {
  protected depth = 0;
  /** The piece that is being read. Earlier ones are not searched again, because a value may arrive in very many. */
  private piece = "";
  private at = 0;
  /** The part of the open value that was in earlier pieces. */
  private begun = "";
  /**
   * The latest parts of the open value, which are joined before they are added to `begun`. Each addition to a string
   * takes 32 bytes of memory, however short it is.
   */
  private readonly parts: string[] = [];
  private begunLength = 0;
  /** Where the open value begins in the piece. -1 between values. */
  private start = -1;
  private isInString = false;

  /**
   * Between values, this is called for each character outside of strings, and for each opening quote. Within an open
   * value, it is called only for the brackets, braces and commas outside of strings. `depth` already includes the
   * effect of the character.
   */
  protected abstract visit(code: number, nesting: Nesting): void;

  protected scan(piece: string): void {
    this.piece = piece;
    let { at, isInString } = this;
    for (; at < piece.length; at += 1) {
      const code = piece.charCodeAt(at);
      if (isInString) {
        if (code === backslash) at += 1;
        else if (code === quote) isInString = false;
        continue;
      }
      const nesting = nestingOf(code);
      isInString = code === quote;
      if (nesting === 0 && code !== comma && this.start !== -1) continue;
      this.at = at;
      this.depth += nesting;
      this.visit(code, nesting);
    }
    this.isInString = isInString;
    // An escape may reach into the next piece.
    this.at = at - piece.length;
    this.piece = "";
    if (!this.isOpen) return;
    this.begunLength += piece.length - this.start;
    const isEnough = this.parts.push(piece.slice(this.start)) === maxParts || piece.length >= maxParts;
    if (isEnough) this.begun += this.parts.splice(0).join("");
    this.start = 0;
  }

  protected get isOpen(): boolean {
    return this.start !== -1;
  }

  get openLength(): number {
    return this.isOpen ? this.begunLength + Math.min(this.at, this.piece.length) - this.start : 0;
  }

  /** The open value before the current character. */
  protected get openText(): string {
    return this.isOpen ? this.begun + this.parts.join("") + this.piece.slice(this.start, this.at) : "";
  }

  /** Opens a value at the current character. */
  protected begin(): void {
    this.start = this.at;
  }

  /** Closes the open value before the current character, and returns it. */
  protected cut(): string {
    const text = this.openText;
    [this.begun, this.begunLength, this.parts.length] = ["", 0, 0];
    this.start = -1;
    return text;
  }
}
