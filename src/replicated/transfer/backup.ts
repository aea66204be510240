/** Exports a replicated object as bytes while it serves, and restores it from them. */

import { equalBytes } from "../../bytes/compare.ts";
import { sha256 } from "../../bytes/digest.ts";
import { ByteWriter } from "../../bytes/records.ts";
import type { Target } from "../../cluster/target.ts";
import { encodeTimer } from "../codec/call-codec.ts";
import { propose, read } from "../caller/object-calls.ts";
import { maxChangeBytes } from "../tables/recorder.ts";
import { nextCopy, sendPages } from "./page-calls.ts";
import { type ExportAnswer, exportMethod, type ExportRange } from "./table-export.ts";
import { exportedParts } from "./table-import.ts";
import { type Page, pageOf } from "./table-pages.ts";
import { decodeValue, encodeValue } from "../codec/values.ts";

/** What an export holds. It begins with the number of its format, and the SHA-256 of the rest. */
interface Content {
  readonly version: number;
  readonly pages: readonly Page[];
}

const format = 1;
const digestBytes = 32;
/** An isolate has 128 MB, and holds an export up to three times. */
const maxExportBytes = 32_000_000;
const maxRounds = 10;
/** Only local workerd takes such rows. A step also records its statements, and the keys at the ends of its range. */
const maxPageBytes = maxChangeBytes - 100_000;

/** Reads all rows, and then again those that have changed, until one read has seen them all at one moment. */
export async function exportObject(target: Target): Promise<Uint8Array> {
  // It creates or migrates the tables.
  await propose(target, encodeTimer());
  let pages = new Map<string | null, Page>();
  let [ranges, version]: [readonly ExportRange[], number] = [[], -1];
  for (let round = 0; round < maxRounds; round += 1) {
    const answers = await readAll(target, ranges, version);
    const found = answers.flatMap((answer) => answer.read);
    const before = pages;
    pages = new Map(found.map((range) => [nameOf(range), range.page ?? (before.get(nameOf(range)) as Page)]));
    version = answers[0]?.version ?? 0;
    if (answers.length === 1) return await encodeExport({ version, pages: [...pages.values()] });
    ranges = found.map(({ bounds, digest }) => ({ bounds, digest }));
  }
  throw new Error("The object changes faster than it can be exported. Try again when it has fewer writes.");
}

/** Checks the bytes, and lets the object try every row, before it changes anything. */
export async function restoreObject(target: Target, bytes: Uint8Array, create: () => Promise<void>): Promise<void> {
  const { version, pages } = await decodeExport(bytes);
  const large = pages.find(({ exact }) => exact.length > maxPageBytes);
  if (large !== undefined) {
    throw new RangeError(`A row of ${large.table} is too large for a restore. Nothing was changed.`);
  }
  await create();
  const ordered = pages.toSorted((one, other) => exportedParts.indexOf(one.table) - exportedParts.indexOf(other.table));
  const values = { table: "replicated_values", key: ["key"], columns: ["key"] };
  const schedules = { table: "replicated_schedules", key: ["id"], columns: ["id"] };
  // An object that has never needed these two exports neither.
  const tables = [...new Map([values, schedules, ...ordered].map((page) => [page.table, page])).values()];
  const empty = tables.map(({ table: name, key, columns }) => pageOf({ name, key, columns }, null, null, []));
  const copy = nextCopy();
  const checks = ordered.map((page) => ({ ...page, copy, version, isCheck: true }));
  const all = [...empty.toReversed(), ...ordered];
  const exported = tables.map(({ table }) => table);
  const steps = all.map((page, step) => ({
    ...page,
    copy,
    version,
    step,
    ...(step === 0 && { exported }),
    isLast: step === all.length - 1,
  }));
  await sendPages(target, checks);
  await sendPages(target, steps);
}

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
    const result = await read(target, { method: exportMethod, args: [request] }, "linearizable");
    if (result.kind === "threw") throw result.error;
    if (result.kind !== "returned") {
      throw new Error("The leader of this object runs an earlier release, which can't export.");
    }
    const answer = result.value as ExportAnswer;
    answers.push(answer);
    bytes += answer.read.reduce((sum, { page }) => sum + (page?.exact.length ?? 0), 0);
    if (bytes > maxExportBytes) throw new RangeError(`An export has at most ${maxExportBytes} bytes.`);
    if (answer.rest.length === 0) return answers;
    request = { ranges: answer.rest, version: answer.version, isAll: false };
  }
}

async function encodeExport(content: Content): Promise<Uint8Array> {
  const bytes = encodeValue(content, "");
  const digest = await sha256(bytes);
  return new ByteWriter(bytes.length + 64).u8(format).raw(digest).raw(bytes).finish();
}

async function decodeExport(bytes: Uint8Array): Promise<Content> {
  if (!(bytes instanceof Uint8Array)) throw new TypeError("restore() takes the Uint8Array that export() has returned.");
  const content = bytes.subarray(1 + digestBytes);
  const digest = await sha256(content);
  if (bytes[0] === format && equalBytes(digest, bytes.subarray(1, 1 + digestBytes))) {
    return decodeValue(content) as Content;
  }
  throw new TypeError("This is not a complete export of a replicated object.");
}
