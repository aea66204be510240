/** Writes a backup to a file, and sends it back. */

import { createReadStream, readFileSync, statSync } from "node:fs";
import { pipeline, Readable } from "node:stream";
import { createGzip, gunzipSync } from "node:zlib";
import { RaftError } from "../../client/index.ts";
import type { Context } from "../context.ts";
import { CliError, exitCode } from "../exit.ts";
import { isStandard, writePath } from "../files/paths.ts";
import { formatBytes } from "../terminal/format.ts";
import { Progress } from "../terminal/progress.ts";

export interface BackupFlags {
  readonly prefix?: string;
  readonly revision?: number;
  readonly allowEmpty?: boolean;
  readonly list?: boolean;
  readonly former?: boolean;
}

export interface RestoreFlags {
  readonly into?: string;
  readonly time?: string;
  readonly revision?: number;
  readonly prefix?: string;
  readonly only?: string;
  readonly exact?: boolean;
  readonly allowEmpty?: boolean;
  readonly former?: boolean;
  readonly yes?: boolean;
  readonly keepExisting?: boolean;
  readonly leaseTtl?: number;
  readonly acceptLoss?: boolean;
  readonly dryRun?: boolean;
  readonly continue?: string;
}

interface End {
  readonly keys: number;
  readonly content: string;
}

export interface ImportResponse {
  readonly format?: string;
  readonly created: number;
  readonly replaced: number;
  readonly skipped: number;
  readonly expired: number;
  readonly deleted?: number;
  /** The state that a restore from the bucket has taken. */
  readonly from?: string;
  readonly revision?: number;
  readonly time?: string;
  /** What the comparison with the target has found. */
  readonly verified?: boolean;
  readonly differing?: number;
  readonly extra?: number;
  /** The tokens that were left out, because they are revoked. */
  readonly revoked?: number;
  readonly remembered?: boolean;
  readonly revision_raised?: boolean;
  /** Signs that the dump has lost something, if they were accepted. */
  readonly losses?: readonly string[];
}

/** A file changes when the backup is complete. Only its owner can read a new one. */
export async function save(
  path: string,
  flags: BackupFlags,
  { connection }: Context,
): Promise<End & { bytes: number }> {
  const query = { prefix: flags.prefix, revision: flags.revision?.toString() };
  const progress = new Progress("saved", undefined, formatBytes);
  let end: End = { keys: 0, content: "" };
  let bytes = 0;
  async function* received(): AsyncGenerator<Uint8Array, void> {
    const response = await connection.open("/export", { query });
    let tail = Buffer.alloc(0);
    try {
      for await (const chunk of response.body ?? []) {
        tail = Buffer.concat([tail, chunk]).subarray(-tailBytes);
        yield chunk;
      }
    } catch (error) {
      // The connection has ended, which the last line shows.
      if (!(error instanceof TypeError)) throw error;
    }
    end = endOf(tail.toString("utf8"));
    if (end.keys === 0 && flags.allowEmpty !== true && mayHaveKeys(path)) {
      const sentence = `${path} was not replaced, because ${connection.name} has no such keys.`;
      throw new CliError(sentence, exitCode.unmet, "Check the names, or add --allow-empty.");
    }
  }
  async function* written(): AsyncGenerator<Uint8Array, void> {
    // The reader of the last stream gets the errors of all.
    const chunks: AsyncIterable<Uint8Array> = path.endsWith(".gz")
      ? pipeline(received(), createGzip(), () => {})
      : received();
    for await (const chunk of chunks) {
      bytes += chunk.length;
      progress.update(bytes);
      yield chunk;
    }
  }
  await writePath(path, written(), 0o600).finally(() => progress.end());
  return { ...end, bytes };
}

/** Longer than the last line of an export. */
const tailBytes = 4096;

/** False for a missing file, an empty backup, and a pipe or a device. */
function mayHaveKeys(path: string): boolean {
  const file = isStandard(path, "output") ? undefined : statSync(path, { throwIfNoEntry: false });
  if (file?.isFile() !== true || file.size === 0) return false;
  if (file.size > tailBytes) return true;
  try {
    const bytes = readFileSync(path);
    return endOf((path.endsWith(".gz") ? gunzipSync(bytes) : bytes).toString("utf8")).keys > 0;
  } catch {
    return true;
  }
}

function endOf(tail: string): End {
  const last = tail.trimEnd().split("\n").at(-1) ?? "";
  try {
    const { end, error } = JSON.parse(last) as {
      readonly end?: End;
      readonly error?: { readonly code: string; readonly message: string };
    };
    if (end !== undefined) return end;
    if (error !== undefined) throw new RaftError(error.code, error.message);
  } catch (error) {
    if (error instanceof RaftError) throw error;
  }
  throw new RaftError("unreachable", "The connection ended before the backup was complete.");
}

export function importQuery({ prefix, keepExisting }: RestoreFlags): Readonly<Record<string, string | undefined>> {
  return { prefix, if_absent: keepExisting === true ? "true" : undefined };
}

export async function send(
  path: string,
  flags: RestoreFlags,
  verb: string,
  query: Readonly<Record<string, string>>,
  { connection }: Context,
  id?: string,
): Promise<ImportResponse> {
  const progress = new Progress(verb, statSync(path).size, formatBytes);
  let bytes = 0;
  const body = createReadStream(path).on("data", (chunk) => {
    bytes += chunk.length;
    progress.update(bytes);
  });
  try {
    return await connection.json<ImportResponse>("/import", "created", {
      method: "POST",
      // The types of Node, the web and Workers each declare a ReadableStream of their own.
      body: Readable.toWeb(body) as never,
      headers: id === undefined ? {} : { "idempotency-key": id },
      query: {
        ...query,
        ...importQuery(flags),
        accept_loss: flags.acceptLoss === true ? "true" : undefined,
        lease_ttl: flags.leaseTtl === undefined ? undefined : `${flags.leaseTtl}ms`,
      },
    });
  } finally {
    body.destroy();
    progress.end();
  }
}
