/** The result of a call that opens a stream. */

/** A promise of a stream, which a loop can read without waiting for it. */
export type Opening<Stream, Message> = Promise<Stream> & AsyncIterable<Message>;

export function opening<Stream extends AsyncIterable<Message>, Message>(
  opened: Promise<Stream>,
): Opening<Stream, Message> {
  return Object.assign(opened, {
    async *[Symbol.asyncIterator](): AsyncGenerator<Message, void> {
      yield* await opened;
    },
  });
}
