/**
 * Exports a replicated object of any size as a stream, from the node that leads at its start.
 *
 * The Worker asks the node to open a cut (`ExportCut`), and then fetches the rows page by page. The cut exists only on
 * that node, so all requests go there, even after an election.
 */

import { hasCode } from "../../group/base/errors.ts";
import type { Target } from "../../group/base/target.ts";
import { clientOf } from "../../group/client/binding-clients.ts";
import { concatenate } from "../../support/bytes/records.ts";
import { Backoff, Deadline } from "../../support/time/time.ts";
import { decodeResult, encodeCall, encodeTimer, returnedIn } from "../codec/call-codec.ts";
import { carryingEffects } from "./carried-effects.ts";
import {
  cutMethod,
  type CutPages,
  type CutRequest,
  endedEarlyText,
  type OpenedCut,
  otherExportText,
  yieldAfterMs,
} from "./export-cut.ts";
import { encodeFrames } from "./export-format.ts";
import type { TransferPage } from "./table-pages.ts";

type AskNode = (request: CutRequest) => Promise<unknown>;
type NodeIndex = { readonly node: string; readonly index: number };

/** An isolate has 128 MB, and an export in one piece is in its memory twice. */
const maxWholeBytes = 32_000_000;

/**
 * Returns a stream of the object's rows as they were at one moment during this call. The rows are fetched as the stream
 * is read.
 *
 * @param at a node that has applied this index. Without it, a command first creates or migrates the tables
 */
export async function exportStream(target: Target, at?: NodeIndex): Promise<ReadableStream<Uint8Array>> {
  return await openStream(await chooseNode(target, at));
}

/** Returns the bytes of that stream. The caller has seen none of them before the end, so a broken stream can start again. */
export async function exportObject(target: Target): Promise<Uint8Array> {
  // An abandoned export must have time to yield. A lost node takes one timeout for the read, and one for the close.
  const deadline = new Deadline(yieldAfterMs + 2 * target.timeoutMs);
  for (const backoff = new Backoff(100, 2000); ; await backoff.wait(deadline)) {
    const ask = await chooseNode(target);
    try {
      return await readWhole(await openStream(ask));
    } catch (error) {
      if (!isTransient(error) || deadline.remainingMs <= 0) throw error;
    }
  }
}

/** The node's own refusals have no code. */
function isTransient(error: unknown): boolean {
  if (hasCode(error, "timeout", "unavailable")) return true;
  return error instanceof Error && [otherExportText, endedEarlyText].includes(error.message);
}

async function readWhole(stream: ReadableStream<Uint8Array>): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of stream) {
    bytes += chunk.length;
    if (bytes > maxWholeBytes) {
      throw new RangeError(
        `An export has at most ${maxWholeBytes} bytes in one piece. Use exportTo() or exportStream().`,
      );
    }
    chunks.push(chunk);
  }
  return concatenate(chunks);
}

async function openStream(ask: AskNode): Promise<ReadableStream<Uint8Array>> {
  const owner = crypto.randomUUID();
  const cut = (await ask({ kind: "open", owner, withEffects: true })) as OpenedCut;
  const frames = encodeFrames({ id: cut.id, version: cut.version, schema: cut.schema }, pagesOf(cut, ask));
  const close = async (): Promise<void> => {
    // If this fails, the node drops the cut later.
    if (cut.tables.some(({ rest }) => rest !== null)) await ask({ kind: "close", owner }).catch(() => undefined);
  };
  const pull = async (controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> => {
    const next = await frames.next().catch(async (error: unknown) => {
      await close();
      throw error;
    });
    if (next.done !== true) return controller.enqueue(next.value);
    await close();
    controller.close();
  };
  return new ReadableStream({ pull, cancel: close }, { highWaterMark: 0 });
}

async function chooseNode(target: Target, at?: NodeIndex): Promise<AskNode> {
  const cluster = clientOf(target);
  // This command creates or migrates the tables if necessary. A node that has applied it also has all writes that were
  // acknowledged before, so stale reads from its index on are safe.
  const { node, index } = at ?? (await cluster.propose(target, encodeTimer(), true)).position;
  const where = {
    members: [{ id: node, role: "voter" }],
    consistency: "stale",
    bounds: { minIndex: Number(index) },
  } as const;
  return async (request) => {
    const query = encodeCall({ method: cutMethod, args: [request] });
    return returnedIn(decodeResult((await cluster.queryNodes(target, { ...where, query })).body));
  };
}

async function* pagesOf({ id, tables }: OpenedCut, ask: AskNode): AsyncGenerator<TransferPage, void> {
  const carrying = carryingEffects();
  for (let { pages, rest } of tables) {
    yield* pages.flatMap(carrying);
    while (rest !== null) {
      ({ pages, rest } = (await ask({ kind: "read", id, rest })) as CutPages);
      yield* pages.flatMap(carrying);
    }
  }
}
