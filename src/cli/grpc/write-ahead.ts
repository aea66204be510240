/** Lets short responses of a stream share a write to the connection. */

import { ServerInterceptingCall, type ServerInterceptor } from "@grpc/grpc-js";

/** The sender of a stream waits while more than this is unwritten. */
export const aheadBytes = 16 * 1024;
const prefixBytes = 5;

/**
 * The library takes the next message only when the last one is written, so each would cost a system call. Other calls are
 * returned as they are: the library uses only the interface of a call.
 */
export const writeAhead: ServerInterceptor = ({ responseStream }, call) =>
  responseStream ? new WriteAheadCall(call) : (call as ServerInterceptingCall);

class WriteAheadCall extends ServerInterceptingCall {
  private unwrittenBytes = 0;

  override sendMessage(message: Buffer, takeNext: () => void): void {
    const bytes = prefixBytes + message.length;
    this.unwrittenBytes += bytes;
    const mustWait = this.unwrittenBytes > aheadBytes;
    super.sendMessage(message, () => {
      this.unwrittenBytes -= bytes;
      if (mustWait) takeNext();
    });
    if (!mustWait) takeNext();
  }
}
