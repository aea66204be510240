/**
 * Restores a file: checks all of it, writes it, and compares the group with it.
 *
 * A file may be damaged near its end, and a restore must find that out before it has overwritten any key. So the whole
 * file is first sent as a dry run. A small file goes in one request, and a larger one normally in parts
 * (`file-parts.ts`). If the file is an export and was sent in parts, a third pass compares the group with it.
 */

import { createReadStream } from "node:fs";
import { Readable } from "node:stream";
import { firstWriteKeys } from "../../../store/backup/format/entry.ts";
import { type ImportOptions, type ImportResult, RaftError } from "../../../client/index.ts";
import { importOptionsOf, type RestoreFlags } from "../commands/backup-file.ts";
import type { Context } from "../context.ts";
import { contentBytesOf } from "../grpc/snapshot-file.ts";
import { confirm } from "../input.ts";
import { formatBytes, plural } from "../../../support/format.ts";
import { ProgressLine } from "../terminal/progress.ts";
import { Attempts } from "./attempts.ts";
import { withConverted } from "./etcd-snapshot.ts";
import { headOf } from "./file-bytes.ts";
import { FileParts, type KeySpan, overlap, partBytes } from "./file-parts.ts";
import { withCliTerms } from "../cli-terms.ts";

/**
 * The warning after Ctrl-C. The server notices a closed connection only when it has read all that was sent, and goes on
 * writing until then.
 */
const goesOn =
  "The server may go on writing the keys that it has received, and replace what others write to them meanwhile. " +
  "Wait until the revision of the group stops rising before you repair them.";

export async function restoreFromFile(
  given: string,
  id: string,
  flags: RestoreFlags,
  context: Context,
): Promise<ImportResult> {
  return await withConverted(given, context.output, async (path) => {
    // A user may well give `--format etcd` for a snapshot of etcd. The snapshot has been converted to an export, so the
    // option is dropped.
    const restore = new FileRestore(path, id, path === given ? flags : { ...flags, format: undefined }, context);
    // A backup of the system group is never divided, because the server checks each token in it against the list of
    // groups in the same request.
    const isWhole = context.connection.group === "_system" || (await headOf(path, partBytes)).length < partBytes;
    return await (isWhole ? restore.whole() : restore.inParts());
  });
}

/** Asks before a file replaces values of its target, because the server does not back them up for a file. */
export async function confirmOverwriting(
  count: number | undefined,
  flags: RestoreFlags,
  target: Context,
): Promise<void> {
  if ((count ?? 0) === 0 || flags.dryRun === true) return;
  const keys = `${plural(count ?? 0, "key")} with other content in ${target.connection.name}`;
  await confirm(`The restore would overwrite ${keys}. --keep-existing restores only missing keys.`, flags.yes);
}

function mayAskToOverwrite({ yes, keepExisting, continue: id, dryRun, precedesWrite }: RestoreFlags): boolean {
  if (dryRun === true && precedesWrite !== true) return false;
  return yes !== true && keepExisting !== true && id === undefined;
}

type Send = (options: ImportOptions) => Promise<ImportResult>;

class FileRestore {
  private readonly path: string;
  private readonly id: string;
  private readonly flags: RestoreFlags;
  private readonly context: Context;
  private readonly attempts: Attempts;
  private isGroupMissing = false;

  constructor(path: string, id: string, flags: RestoreFlags, context: Context) {
    this.path = path;
    this.id = id;
    this.flags = flags;
    this.context = context;
    this.attempts = new Attempts(id, context.output);
  }

  /**
   * Restores the file with a single request. A dry run comes first, because damage may become apparent only at the end
   * of the file.
   */
  async whole(): Promise<ImportResult> {
    const { path, flags, context } = this;
    const reading = { ...importOptionsOf(flags), format: flags.format };
    const plan = await this.check((options) => sendFile(path, "checked", { ...reading, ...options }, context));
    await confirmOverwriting(plan.overwritten, flags, context);
    await this.createGroup();
    if (flags.dryRun === true) return plan;
    const stated = { ...reading, source_revision: await this.revisionToState(plan) };
    return await this.write((options) => sendFile(path, "restored", { ...stated, ...options }, context));
  }

  /**
   * Returns the revision of the file, if the server needs it in advance. Before the server writes a key, it raises the
   * target's revision above that of the source, so that fencing tokens do not fall. It trusts a backup's revision only
   * once the checksum in the last line has matched. But with more than `firstWriteKeys` keys, it begins to write before
   * that line. So the request states the revision, which the dry run has already checked.
   */
  private async revisionToState({ format, created, replaced, skipped }: ImportResult): Promise<number | undefined> {
    if (format !== "export" || created + replaced + skipped <= firstWriteKeys) return undefined;
    const file = new FileParts(this.path, "checked", this.flags);
    for await (const _ of file);
    return file.sourceRevision;
  }

  async inParts(): Promise<ImportResult> {
    const { path, flags } = this;
    const file = new FileParts(path, "checked", flags);
    const [results, spans]: [ImportResult[], (KeySpan | null)[]] = [[], []];
    for await (const { body, at, span } of file) {
      results[at] = await this.check(this.senderOf(body, at));
      spans[at] = span;
    }
    await confirmOverwriting(file.resultOf(results).overwritten, flags, this.context);
    await this.createGroup();
    if (flags.dryRun === true) return file.resultOf(results);
    for await (const { body, at } of new FileParts(path, "restored", flags)) {
      results[at] = await this.write(this.senderOf(body, at, at === 0 ? file.sourceRevision : undefined));
    }
    if (spans.some(Boolean)) await this.compare(results, spans);
    return file.resultOf(results);
  }

  /** Each part of an export was read back when it was written. This finds the keys that other clients have changed since. */
  private async compare(results: ImportResult[], spans: readonly (KeySpan | null)[]): Promise<void> {
    for await (const { body, at, span } of new FileParts(this.path, "compared", this.flags)) {
      const [written, send] = [results[at], this.senderOf(body, at)];
      // In joined exports, later lines replace earlier ones on purpose.
      const mayBeReplaced = spans.slice(at + 1).some((later) => later === null || overlap(later, span ?? later));
      if (written === undefined || span === null || mayBeReplaced) continue;
      const { differing = 0 } = await this.attempts.run(false, (signal) => send({ compare: true, signal }));
      if (differing > (written.differing ?? 0)) results[at] = { ...written, differing };
    }
  }

  private senderOf(body: Uint8Array, at: number, revision?: number): Send {
    const part = { ...importOptionsOf(this.flags), format: "lines", part: at + 1, source_revision: revision } as const;
    return (options) =>
      this.context.connection.administer((admin) =>
        admin.importKeys(body, { ...part, ...options }).catch((error: unknown) => {
          // The server counts only the keys of this part.
          throw error instanceof RaftError ? withCliTerms(error, { imported: () => "" }) : error;
        }),
      );
  }

  private async check(send: Send): Promise<ImportResult> {
    const mode = mayAskToOverwrite(this.flags) ? { compare: true } : { dry_run: true };
    const dryRun = this.attempts.run(false, (signal) => send({ ...mode, signal }));
    // Before the restore it is normal that keys differ.
    return await dryRun
      .then((result) => {
        const { differing: _, ...counts } = result;
        return counts;
      })
      .catch((error: unknown) => {
        if (this.flags.into === undefined || !(error instanceof RaftError) || error.code !== "group_not_found") {
          throw error;
        }
        const checked = error.facts["if_created"] as ImportResult | undefined;
        if (checked === undefined) throw error;
        this.isGroupMissing = true;
        return checked;
      });
  }

  private async createGroup(): Promise<void> {
    const [{ into, dryRun = false }, { connection, output }] = [this.flags, this.context];
    if (!this.isGroupMissing || into === undefined) return;
    this.isGroupMissing = false;
    if (!dryRun) await connection.administer((admin) => admin.putGroup(into));
    output.note(`${dryRun ? "A restore would create" : "Created"} the group ${into}.`);
  }

  private async write(send: Send): Promise<ImportResult> {
    return await this.attempts.run(true, (signal) =>
      send({ idempotencyKey: this.id, signal }).catch((error: unknown) => {
        if (signal.aborted) this.context.output.note(goesOn, "red");
        throw error;
      }),
    );
  }
}

async function sendFile(
  path: string,
  verb: string,
  options: ImportOptions,
  { connection }: Context,
): Promise<ImportResult> {
  const size = await contentBytesOf(path);
  const progress = new ProgressLine(verb, size, formatBytes);
  let bytes = 0;
  const body = createReadStream(path, { end: Math.max(0, size - 1) }).on("data", (chunk) => {
    bytes += chunk.length;
    progress.update(bytes);
  });
  // The server reads a body of known length before it refuses it. Otherwise `fetch` reports only a broken connection.
  const headers = { "content-length": `${size}` };
  try {
    // The types of Node, the web and Workers each declare a ReadableStream of their own.
    return await connection.administer((admin) => admin.importKeys(Readable.toWeb(body) as never, options), headers);
  } finally {
    body.destroy();
    progress.end();
  }
}
