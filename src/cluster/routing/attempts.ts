/**
 * Numbers the attempts of one request.
 *
 * An attempt that the Worker has given up can still arrive, even after its retry. The attempts of a write that may be
 * repeated therefore carry a number and the leader's term, so that a node can refuse an earlier one that arrives late.
 */

import { type Attempt, keylessMark } from "../../protocol/calls.ts";

export class Attempts {
  /** The id of the request. Drawn for the first number, because most requests need none. */
  private request: string | undefined;
  private readonly write: string | undefined;
  private last = 0;

  /** @param write the name of the write, if a client may repeat the request; see `nameOfWrite` */
  constructor(write?: string) {
    this.write = write;
  }

  next(term: number, seenIndex: number, isKeyless: boolean, willRetry: boolean): Attempt {
    this.last += 1;
    const request = (this.request ??= crypto.randomUUID());
    const write = isKeyless ? keylessMark + request : (this.write ?? request);
    return { term, write, request, number: this.last, seenIndex, willRetry };
  }
}
