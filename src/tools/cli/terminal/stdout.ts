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

/** Whether the reader has closed the pipe, as `head` does. */
export function isClosedPipe(error: Error): boolean {
  return (error as NodeJS.ErrnoException).code === "EPIPE";
}

let isDispensable = true;

/** Drops the data if the reader has closed the pipe, so that the command completes its work. */
export function writeOutput(data: string | Uint8Array): Promise<void> {
  return new Promise((resolve, reject) => {
    stdout.write(data, (error) => (!error || (isDispensable && isClosedPipe(error)) ? resolve() : reject(error)));
  });
}

/**
 * Lets a command handle a failure of standard output itself. Normally `main.ts` ends the process at such a failure, and
 * `writeOutput` ignores a closed pipe. After this call, `writeOutput` rejects in both cases.
 */
export function surviveOutputErrors(): void {
  isDispensable = false;
  stdout.removeAllListeners("error").on("error", () => {});
}
