/** Standard output, as a stream that reports every byte that it could not write. */

import { fstatSync, writeFileSync } from "node:fs";
import { Writable } from "node:stream";

const descriptor = 1;

/** Node's own stream for a file ignores a short write, so it loses the end of a chunk when the disk fills up. */
export const stdout: Writable = fstatSync(descriptor).isFile() ? new Writable({ write: writeAll }) : process.stdout;

function writeAll(chunk: Uint8Array, _: unknown, done: (error?: Error) => void): void {
  try {
    writeFileSync(descriptor, chunk);
  } catch (error) {
    done(error as Error);
    return;
  }
  done();
}

/** A failure of the output usually ends the process at once. After this call it only fails the write. */
export function surviveOutputErrors(): void {
  stdout.removeAllListeners("error").on("error", () => {});
}
