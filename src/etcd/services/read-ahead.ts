/** Collects the messages of a stream that arrive while earlier ones are being answered. */

import { pause } from "../../support/time.ts";

/** Yields all messages that have arrived, at least one and at most `maxLength`. An error comes after the messages before it. */
export async function* batchesOf<Message>(
  messages: AsyncIterable<Message>,
  maxLength: number,
): AsyncGenerator<Message[]> {
  const arrived: Message[] = [];
  const state = { isReading: true, isWanted: true };
  let change = Promise.withResolvers<void>();
  const notify = (): void => {
    change.resolve();
    change = Promise.withResolvers();
  };
  const read = async (): Promise<void> => {
    for await (const message of messages) {
      arrived.push(message);
      notify();
      while (state.isWanted && arrived.length >= maxLength) await change.promise;
      if (!state.isWanted) return;
    }
  };
  const reading = read();
  void reading
    .catch(() => undefined)
    .then(() => {
      state.isReading = false;
      notify();
    });
  try {
    while (state.isReading || arrived.length > 0) {
      if (arrived.length === 0) {
        await change.promise;
        // The other messages of the same frame are still being read, and would wait a round trip behind the first.
        await pause(0);
      } else {
        notify();
        yield arrived.splice(0);
      }
    }
    await reading;
  } finally {
    state.isWanted = false;
    notify();
  }
}
