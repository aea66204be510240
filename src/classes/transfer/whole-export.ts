/**
 * Exports a small replicated object in one piece.
 *
 * An object of several megabytes takes several reads, and can change between them. So each further round sends the
 * digests of the pages that it has, and gets only those that have changed. When a round needs only one read, all pages
 * are known to be those of that moment.
 */

import type { Target } from "../../group/base/target.ts";
import { propose, read } from "../calls/object-calls.ts";
import { encodeTimer, returnedIn } from "../codec/call-codec.ts";
import { carryingEffects, effectsTable } from "./carried-effects.ts";
import { encodeWhole } from "./export-format.ts";
import { type ExportAnswer, exportMethod, type ExportRange, type ExportRequest } from "./table-export.ts";
import type { Page } from "./table-pages.ts";

/** An isolate has 128 MB, and an export is in its memory up to three times. */
const maxExportBytes = 32_000_000;
const maxRounds = 10;

/** Reads all rows, and then again those that have changed, until one read has seen them all at one moment. */
export async function exportObject(target: Target): Promise<Uint8Array> {
  // This command creates or migrates the tables if necessary.
  await propose(target, encodeTimer());
  let pages = new Map<string | null, Page>();
  let [ranges, version]: [readonly ExportRange[], number] = [[], -1];
  for (let round = 0; round < maxRounds; round += 1) {
    const answers = await readAll(target, ranges, version);
    const found = answers.flatMap((answer) => answer.read);
    const before = pages;
    pages = new Map(found.map((range) => [nameOf(range), range.page ?? (before.get(nameOf(range)) as Page)]));
    version = answers[0]?.version ?? 0;
    if (answers.length === 1) {
      const ordered = [...pages.values()].toSorted((one, other) => isOfEffects(one) - isOfEffects(other));
      const schema = answers[0]?.outline?.schema;
      return await encodeWhole({ version, schema, pages: ordered.flatMap(carryingEffects()) });
    }
    ranges = found.map(({ bounds, digest }) => ({ bounds, digest }));
  }
  throw new Error("The object changes faster than it can be exported. Use exportTo() or exportStream().");
}

const isOfEffects = ({ table }: Page): number => Number(table === effectsTable);

function nameOf({ bounds, digest }: ExportRange): string {
  return `${bounds.table} ${digest}`;
}

async function readAll(
  target: Target,
  ranges: readonly ExportRange[],
  version: number,
): Promise<readonly ExportAnswer[]> {
  const answers: ExportAnswer[] = [];
  for (let [request, bytes] = [{ ranges, version, isAll: true }, 0]; ;) {
    const answer = await readRanges(target, { ...request, withEffects: true, withOutline: request.isAll });
    answers.push(answer);
    bytes += answer.read.reduce((sum, { page }) => sum + (page?.exact.length ?? 0), 0);
    if (bytes > maxExportBytes) {
      throw new RangeError(
        `An export has at most ${maxExportBytes} bytes in one piece. Use exportTo() or exportStream().`,
      );
    }
    if (answer.rest.length === 0) return answers;
    request = { ranges: answer.rest, version: answer.version, isAll: false };
  }
}

export async function readRanges(target: Target, request: ExportRequest): Promise<ExportAnswer> {
  return returnedIn(await read(target, { method: exportMethod, args: [request] }, "linearizable")) as ExportAnswer;
}
