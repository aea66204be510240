/** Limits the memory of large answers that were not sent yet. */

/** Smaller answers do not count. */
export const largeAnswerBytes = 256 * 1024;
/** The most bytes of unsent answers. Beyond it, reads that would prepare further large ones wait. */
export const maxUnsentBytes = 32 * 1024 * 1024;

/** All nodes of an isolate share its memory of 128 MB. */
export class AnswerMemory {
  /** The sizes of unsent answers, by object. */
  private readonly unsent = new Map<string, Set<{ readonly bytes: number }>>();

  get isFull(): boolean {
    let unsentBytes = 0;
    for (const answers of this.unsent.values()) for (const { bytes } of answers) unsentBytes += bytes;
    return unsentBytes >= maxUnsentBytes;
  }

  /**
   * Called when an object starts. If its last instance was ended, the answers of that one are gone, and nothing else says
   * so: the promises of an ended instance never settle.
   */
  started(object: string): void {
    this.unsent.delete(object);
  }

  /**
   * Returns the body of a response. A large one is a stream, which shows when the caller has taken it. Like a whole body,
   * it waits for the output gate.
   */
  bodyOf(answer: Uint8Array, object: string): BodyInit {
    if (answer.length < largeAnswerBytes) return answer as Uint8Array<ArrayBuffer>;
    const { readable, writable } = new IdentityTransformStream();
    const release = this.hold(answer.length, object);
    const writer = writable.getWriter();
    writer
      .write(answer)
      .then(() => writer.close())
      .then(release, release);
    return readable;
  }

  /** Counts an unsent answer, until the returned function is called. */
  hold(bytes: number, object: string): () => void {
    if (bytes < largeAnswerBytes) return () => {};
    const unsent = { bytes };
    const answers = this.unsent.get(object) ?? new Set();
    this.unsent.set(object, answers.add(unsent));
    return () => {
      answers.delete(unsent);
      if (answers.size === 0 && this.unsent.get(object) === answers) this.unsent.delete(object);
    };
  }
}

export const answerMemory = new AnswerMemory();
