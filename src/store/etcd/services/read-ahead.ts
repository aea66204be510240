/**
 * Collects the messages of a stream that arrive while earlier ones are being answered.
 *
 * A client may renew thousands of leases on one stream, with a message for each. One round trip per message would be
 * too slow. So all waiting messages are served with one command. They count in the isolate's memory budget, and reading
 * pauses while that is full.
 */

import { isolate } from "../../../support/memory/memory.ts";
import { pause } from "../../../support/time/time.ts";

/** Waiting messages up to this size need no reservation from the memory budget. */
const freeBytes = 4096;

/**
 * Yields the messages that have arrived, in batches. A batch has at least one message, and is limited by `maxLength`
 * and by the available memory. If the stream fails, the messages before the failure are yielded first.
 *
 * @param bytesOf returns the memory that `count` messages take until they are answered
 */
export async function* batchesOf<Message>(
  messages: AsyncIterable<Message>,
  maxLength: number,
  bytesOf: (count: number) => number,
): AsyncGenerator<Message[]> {
  const arrived: Message[] = [];
  const state = { isReading: true, isWanted: true, yielded: 0 };
  const share = isolate.memory().share("renewals");
  const bytesWith = (further: number): number => bytesOf(state.yielded + arrived.length + further);
  const isFull = (): boolean =>
    arrived.length >= maxLength || (arrived.length > 0 && bytesWith(1) > freeBytes && !share.fits(bytesWith(1)));
  let change = Promise.withResolvers<void>();
  const notify = (): void => {
    change.resolve();
    change = Promise.withResolvers();
  };
  const read = async (): Promise<void> => {
    for await (const message of messages) {
      arrived.push(message);
      if (state.isWanted) share.holdBeyond(freeBytes, bytesWith(0));
      notify();
      while (state.isWanted && isFull()) await change.promise;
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
        state.yielded = arrived.length;
        yield arrived.splice(0);
        state.yielded = 0;
        share.holdBeyond(freeBytes, bytesWith(0));
      }
    }
    await reading;
  } finally {
    state.isWanted = false;
    share.release();
    notify();
  }
}
