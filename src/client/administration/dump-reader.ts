/** Passes an SQL dump on in whole lines, and throws unless it is complete. */

import { brokenDumpEnd, dumpEnd } from "../../support/dump-markers.ts";
import { RaftError } from "../base/errors.ts";

/** A dump that breaks off first gets the end that fails its load. */
export async function* readDump(body: ReadableStream): AsyncGenerator<string, void> {
  const [reader, decoder] = [(body as ReadableStream<Uint8Array>).getReader(), new TextDecoder()];
  let [rest, tail, cause]: [string, string, unknown] = ["", "", undefined];
  try {
    for (let next = await reader.read(); !next.done; next = await reader.read()) {
      const text = decoder.decode(next.value, { stream: true });
      const end = text.lastIndexOf("\n") + 1;
      const lines = end === 0 ? "" : rest + text.slice(0, end);
      [rest, tail] = [end === 0 ? rest + text : text.slice(end), (tail + lines).slice(-maxTailLength)];
      if (lines !== "") yield lines;
    }
  } catch (error) {
    cause = error;
  } finally {
    await reader.cancel().catch(() => undefined);
  }
  if (rest === "" && tail.endsWith(`\n${dumpEnd}`)) return;
  const [, reason] = tail.split(`\n${brokenDumpEnd}-- `);
  if (reason === undefined) yield brokenDumpEnd;
  const message = `The dump is incomplete. ${reason?.trim() ?? "The connection has ended."}`;
  throw new RaftError(reason === undefined ? "unreachable" : "unavailable", message, { cause });
}

/** Enough for the end of a broken dump with its cause. */
const maxTailLength = 4096;
