/**
 * Writes and reads the export of a user's state machine.
 *
 * The leader opens a cut, which preserves its tables as they are while commands go on, and the Worker fetches it page
 * by page, as a peer would fetch a snapshot.
 *
 * The file begins with the number of its format. Then come frames, each with a length and a checksum: the
 * `ExportDescription`, and then the pages.
 */

import { concatenate } from "../../support/bytes/records.ts";
import type { Target } from "../../group/base/target.ts";
import { ApiError, withPeriod } from "../../group/base/errors.ts";
import { parseJson } from "../../support/json/json.ts";
import { type ExportDescription, type ExportRequest, transferPath } from "../../node/protocol/machine-exports.ts";
import { clientOf } from "../../group/client/binding-clients.ts";
import { putStream } from "../../group/backups/export-bucket.ts";
import { exportFormats, ExportInput, FrameWriter } from "../../group/backups/export-frames.ts";
import { type ExportSource, openSource } from "../../group/backups/export-source.ts";
import { decodePage, definitionsIn } from "../../support/sql/page-codec.ts";
import { folded } from "../../support/sql/tokens.ts";
import { callOnce, explaining, persist, reminding } from "./transfer-calls.ts";
import { readMemberRecord } from "../../group/administration/recorded-nodes.ts";

const failed = explaining("The export has failed.");

interface OpenExport {
  readonly stream: ReadableStream<Uint8Array>;
  /** The state includes at least this entry. */
  readonly index: number;
  /** Tells the node that the stream still has a reader. */
  readonly remind: () => Promise<unknown>;
}

/** The stream has the state of a moment before this function returns. It reads the pages at the pace of its reader. */
export async function exportGroup(target: Target): Promise<ReadableStream<Uint8Array>> {
  return (await openExport(target)).stream;
}

/**
 * Stores an export in R2, whose upload of one part can take minutes.
 *
 * @param suspended a node to export in place of the leader
 */
export async function storeExport(
  target: Target,
  bucket: R2Bucket,
  key: string,
  suspended?: string,
): Promise<{ readonly stored: R2Object; readonly index: number }> {
  let opened: OpenExport | undefined;
  const open = async (): Promise<ReadableStream<Uint8Array>> => (opened = await openExport(target, suspended)).stream;
  const stored = await reminding(
    () => opened?.remind(),
    () => putStream(bucket, key, open),
  );
  return { stored, index: opened?.index ?? 0 };
}

async function openExport(target: Target, suspended?: string): Promise<OpenExport> {
  const path = suspended === undefined ? transferPath.export : transferPath.rescue;
  const ask = (left: Target, node: string, request: ExportRequest) => callOnce(left, node, path, request);
  const openAt = async (left: Target, node: string, groupId = "", minIndex = 0) => {
    return { node, minIndex, header: await ask(left, node, { step: "open", groupId, minIndex }) };
  };
  if (suspended === undefined) await persist(target, requireGroup).catch(failed);
  const { node, minIndex, header } = await persist(target, async (left) => {
    if (suspended !== undefined) return await openAt(left, suspended);
    const { status, position } = await clientOf(target).leaderStatus(left);
    return await openAt(left, status.id, status.groupId, Number(position.index));
  }).catch(failed);
  const { id, index = minIndex } = parseJson(header) as ExportDescription;
  // If this fails, the node drops the cut later.
  const close = async (): Promise<void> => void (await ask(target, node, { step: "close", id }).catch(() => undefined));
  async function* frames(): AsyncGenerator<Uint8Array, void> {
    const writer = new FrameWriter();
    // The node drops a cut that is not read for a while. So the start of the file is sent together with the first page,
    // and taking that first chunk already reads from the cut.
    const start = [Uint8Array.of(exportFormats.machine), await writer.frame(header)];
    for (let [sequence, isLast] = [0, false]; !isLast; sequence += 1) {
      const page = await persist(target, (left) => ask(left, node, { step: "read", id, sequence })).catch(failed);
      isLast = page[0] === 1;
      if (isLast) await close();
      yield concatenate([...start.splice(0), await writer.frame(page)]);
    }
    yield await writer.end();
  }
  const chunks = frames();
  const pull = async (controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> => {
    const next = await chunks.next();
    if (next.done === true) controller.close();
    else controller.enqueue(next.value);
  };
  return {
    stream: new ReadableStream({ pull, cancel: close }, { highWaterMark: 0 }),
    index,
    // No page has this number, so the node sends nothing.
    remind: () => ask(target, node, { step: "read", id, sequence: -1 }),
  };
}

/** Any other call would create the group, and its empty export could replace a good one. */
async function requireGroup(target: Target): Promise<void> {
  const cluster = clientOf(target);
  // The record also knows a group that has left the nodes of `RAFT_MEMBERS`.
  const recorded = (await readMemberRecord(cluster, target)) ?? [];
  if (recorded.length > 0 || (await cluster.existence(target)) !== "unused") return;
  throw new ApiError("group_not_found", `There is no group ${target.group}. Check its name and its binding.`);
}

const flaws = {
  cut: "The export is cut off, or one of its lengths is damaged.",
  damaged: "The export is damaged: its content does not match its checksums.",
} as const;

/**
 * Passes each page to `take` once it is verified. Only the return of this function shows that the export is complete.
 *
 * @throws `invalid_body` if the source is not an intact export
 */
export async function readExport(
  source: ExportSource,
  take: (described: ExportDescription, sequence: number, page: Uint8Array) => Promise<void> | void,
): Promise<{ readonly described: ExportDescription; readonly pages: number }> {
  const input = new ExportInput(await openSource(source), (flaw) => new ApiError("invalid_body", flaws[flaw]));
  try {
    const [format] = await input.takeUpTo(1);
    if (format !== exportFormats.machine) throw new ApiError("invalid_body", whyForeign(format));
    let [described, pages]: [ExportDescription | undefined, number] = [undefined, 0];
    for await (const frame of input.frames()) {
      if (described === undefined) described = parseJson(frame) as ExportDescription;
      else await take(described, pages++, frame);
    }
    if (described === undefined || (await input.takeUpTo(1)).length > 0) {
      throw new ApiError("invalid_body", flaws.damaged);
    }
    return { described, pages };
  } catch (error) {
    if (error instanceof ApiError) throw error;
    throw new ApiError("unavailable", withPeriod(`The export could not be read: ${String(error)}`));
  } finally {
    await input.cancel();
  }
}

/** Returns the tables of an export, as SQLite compares their names. @param page the first one, which has the definitions */
export function tablesIn(page: Uint8Array): readonly string[] {
  return decodePage(page.subarray(1))
    .flatMap(definitionsIn)
    .map(({ table }) => folded(table));
}

function whyForeign(format: number | undefined): string {
  if (format === undefined) return "The file is empty.";
  if (format === exportFormats.whole || format === exportFormats.framed) {
    return "The file begins like the export of a replicated object. Restore that with the $admin of its class.";
  }
  return "The file is not the export of a state machine, or a later release has written it.";
}
