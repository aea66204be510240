/**
 * `GET /export` and `POST /import`: all keys of a group as lines of JSON.
 *
 * An export streams the keys of one revision, with checksums in its last line (`export/export.ts`). An import reads
 * such a file, or a dump of Workers KV, Consul or etcd, and writes its keys while the body is still arriving.
 */

import { parseTtlMs } from "../../../support/time/duration.ts";
import { compress } from "../../http/body/decompress.ts";
import { bodyCopies, memoryOf } from "../../http/body/request-memory.ts";
import type { GroupRequest } from "../../http/group-request.ts";
import { idempotencyOf } from "../../http/headers.ts";
import type { Parameters } from "../../http/parameters.ts";
import { parseCount } from "../../http/parse.ts";
import { headersWith, jsonResponse, uncached } from "../../http/respond.ts";
import { inGroup, resource, streamResource } from "../../http/routes/resource.ts";
import { ApiError, hasCode } from "../../../group/base/errors.ts";
import { StoreClient } from "../../service/store.ts";
import type { Target } from "../../../group/base/target.ts";
import { systemGroup } from "../../../support/settings/env.ts";
import { maxTtlMs } from "../../model/limits.ts";
import { smallBytes } from "../../../support/memory/memory.ts";
import { Comparison, lastingMs } from "../import/comparison.ts";
import { dialects } from "../format/dialects.ts";
import { type DumpedEntry, DumpReader, notText } from "../format/dump.ts";
import { exportFormat } from "../format/export-writer.ts";
import { exportBytes, RevisionReader } from "../export/export.ts";
import { administersGroup, ExportSuccession } from "../import/export-succession.ts";
import { Importer, maxImportKeyLength } from "../import/import.ts";
import { SystemRestore } from "../restore/system-restore.ts";
import { Upload } from "./upload.ts";
import { asHttp, lossesJson, statementOf } from "../../http/advice.ts";
import { term } from "../../model/terms.ts";
import type { ErrorMessage } from "../../../group/base/advice.ts";

const keptValues: ErrorMessage = (door) =>
  `The dump has no value for the skipped keys, so they keep theirs. To empty them, import it with ${term(door, "flag", "accept_loss")}.`;
/** How long the nodes of a page may be unreachable before an export ends. */
const pageTimeoutMs = 30_000;
/** The memory that an export reserves for a page of keys, which it retains while it waits for the next one. */
const exportPageBytes = 6 * 1024 * 1024;
const maxParts = 1_000_000;

export const backupRoutes = [
  streamResource("/export", { query: ["prefix", "revision", "summary"], handle: inGroup(exportKeys) }),
  resource("/import", {
    POST: {
      query: [
        "prefix",
        "if_absent",
        "dry_run",
        "lease_ttl",
        "revive_tokens",
        "part",
        "source_revision",
        "compare",
        "accept_loss",
        "format",
      ],
      hasBody: true,
      handle: importKeys,
    },
  }),
];

async function exportKeys({ cluster, request, target, parameters }: GroupRequest): Promise<Response> {
  const prefix = parameters.bound("prefix") ?? new Uint8Array(0);
  const withKeys = !parameters.flag("summary");
  const patient: Target = { ...target, timeoutMs: Math.max(target.timeoutMs, pageTimeoutMs) };
  const wanted = { prefix, revision: parameters.revision() };
  await Object.assign(memoryOf(request), { waitMs: patient.timeoutMs, use: "exports" }).reserve(exportPageBytes);
  const reader = await RevisionReader.open(cluster, patient, wanted);
  const { revision, position } = reader;
  const header = { format: exportFormat, group: target.group, prefix, revision, timeMs: Date.now() };
  const lines = exportBytes(reader, header, withKeys);
  const all = headersWith(position, { "content-type": "application/x-ndjson", "cache-control": uncached });
  if (!acceptsGzip(request)) return new Response(streamOf(lines), { headers: all });
  // The runtime would compress a plain body again.
  const compressed = { headers: { ...all, "content-encoding": "gzip" }, encodeBody: "manual" } as const;
  return new Response(streamOf(compress(lines)), compressed);
}

const gzip = /(?:^|[\s,])gzip\s*(?:;\s*q=(?!0(?:\.0*)?\s*(?:,|$))[\d.]+\s*)?(?:,|$)/i;

/**
 * Whether the client accepts gzip. Cloudflare replaces `Accept-Encoding` with the encodings that it accepts itself, and
 * keeps the client's header in `cf`.
 */
function acceptsGzip({ cf, headers }: Request): boolean {
  const accepted = cf === undefined ? headers.get("accept-encoding") : cf["clientAcceptEncoding"];
  return typeof accepted === "string" && gzip.test(accepted);
}

/** Returns a stream that reads the next chunk only when the client has taken the earlier ones. */
function streamOf(chunks: AsyncGenerator<Uint8Array, void>): ReadableStream<Uint8Array> {
  return new ReadableStream({
    async pull(controller) {
      const { done, value } = await chunks.next();
      if (done === true) controller.close();
      else controller.enqueue(value);
    },
    async cancel() {
      await chunks.return();
    },
  });
}

async function importKeys({ cluster, request, headers, target, parameters }: GroupRequest): Promise<Response> {
  const once = idempotencyOf(headers, maxImportKeyLength);
  const compares = parameters.firmFlag("compare");
  const [dryRun, ifAbsent] = [parameters.firmFlag("dry_run") || compares, parameters.firmFlag("if_absent")];
  const prefix = parameters.firmBound("prefix");
  const upload = new Upload(request);
  const [acceptsLoss, named] = [parameters.firmFlag("accept_loss"), parameters.choice("format", dialects)];
  const dump = new DumpReader(upload.text(notText), Date.now(), acceptsLoss, named);
  const store = new StoreClient(cluster, target).withTimeout(Math.max(target.timeoutMs, pageTimeoutMs));
  const comparison = new Comparison(Date.now() - (compares ? lastingMs : 0));
  const part = parameters.number("part", parseCount, 1, maxParts, `must be a number from 1 to ${maxParts}`);
  const stated = parameters.revision("source_revision");
  const succession = new ExportSuccession(store, () => {
    if (stated > 0) return { revision: stated, isCertain: true };
    const { revision, isOfEtcd, isVerified, format, keys } = dump;
    const succeeds = isOfEtcd || (prefix === null && keys > 0 && administersGroup(store));
    if (part !== undefined || revision === null || !succeeds) return null;
    return { revision, isCertain: isVerified || format === "etcd" };
  });
  const system = SystemRestore.of(store, prefix !== null, {
    ifAbsent,
    revivesTokens: revivesTokensIn(target.group, parameters),
  });
  const leaseTtlMs = leaseTtlMsOf(parameters);
  const missing = dryRun ? await findMissing(store) : null;
  let first: DumpedEntry | undefined;
  const importer = new Importer(cluster, target, {
    prefix,
    ifAbsent,
    dryRun,
    isTargetMissing: missing !== null,
    leaseTtlMs,
    once: once ?? { key: crypto.randomUUID(), session: "" },
    mayRepeat: once !== null,
    signal: request.signal,
    system,
    prepare: async () => await succession.begin(first, ifAbsent),
    // Only an export can be verified.
    settled: async (entries, areRemembered) => {
      if (dryRun ? compares && missing === null : areRemembered || dump.format === "export") {
        await comparison.read(store, entries, dump.format === "export");
      }
    },
  });
  const merged = dryRun ? null : new Uint8Array(0);
  let isRaised: boolean;
  try {
    // The first answer of a group ties the request to it, so that its writes can't reach a later group of the same
    // name. So this read comes before anything that may wait.
    if (!dryRun) await store.query("status", { kind: "status" });
    await reserveForImport(request, dump, store.target.timeoutMs);
    if (part !== undefined) await importer.beginPart(part - 1);
    for await (const entries of dump.entries()) {
      first ??= entries[0];
      if (system === null && entries.some(({ source }) => source?.group === systemGroup)) {
        throw exposedRecords("invalid_body", target.group);
      }
      if (leaseTtlMs === null) refuseUnknownTtls(entries);
      if (prefix !== null) dump.requireOnePrefix();
      if (parameters.text("prefix") === "") refuseEmptyPrefix(entries);
      await importer.add(system === null ? entries : await system.take(entries, merged));
    }
    await system?.settle(merged);
    await importer.flush();
    isRaised = dryRun || (await succession.finish());
    await comparison.finish(store);
  } catch (error) {
    // A client that sends too slowly gets `overloaded`, and must not be waited for.
    if (!hasCode(error, "overloaded")) await upload.discardRest();
    throw error instanceof ApiError && !dryRun ? stopped(error, importer.done, once !== null) : error;
  }
  const remembered = importer.remembered > 0;
  const isWholeExport = dump.format === "export" && part === undefined;
  if (remembered && importer.remembered === importer.done && isWholeExport) comparison.refuseIfUndone();
  const { format, keys, contentChecksum: content } = dump;
  const { deleted, ...counts } = importer.counts;
  const losses = [...dump.losses, ...(counts.skipped > 0 && !ifAbsent ? [keptValues] : [])];
  const { differing } = comparison;
  const body = {
    format,
    keys,
    ...counts,
    skipped: counts.skipped + dump.skipped + importer.omitted,
    ...(deleted > 0 && { deleted }),
    verified: dump.isVerified && differing + counts.expired === 0,
    ...(differing > 0 && { differing }),
    ...(compares && comparison.changed > 0 && { overwritten: comparison.changed }),
    ...system?.omissionsJson,
    ...(remembered && { remembered }),
    ...(!isRaised && { revision_raised: false }),
    ...lossesJson(losses.map((loss) => statementOf(loss))),
    ...(dump.warning !== undefined && { warning: dump.warning }),
    content,
    ...(dryRun && { dry_run: true }),
  };
  if (missing !== null) {
    throw new ApiError(missing.code, (advice) => missing.messageIn(advice), { facts: { if_created: body } });
  }
  return jsonResponse(200, body, importer.position);
}

/**
 * Returns the error for a target that does not exist and must be created first, or else null. It does not throw,
 * because a dry run checks its file before it reports that error or any other failure.
 */
async function findMissing(store: StoreClient): Promise<ApiError | null> {
  if (store.target.mustExist !== true) return null;
  const outcome = await store.query("status", { kind: "status" }).catch((error: unknown) => error);
  return outcome instanceof ApiError && outcome.code === "group_not_found" ? outcome : null;
}

/** The error for a backup of the system group that is sent to another group. */
export function exposedRecords(code: "invalid_body" | "invalid_parameter", into: string): ApiError {
  const cause = `A backup of ${systemGroup} has the records of all tokens and users, which the readers of ${into} must not see.`;
  return new ApiError(
    code,
    (door) => `${cause} Restore it into ${systemGroup}, or check it there with ${term(door, "flag", "dry_run")}.`,
  );
}

export function revivesTokensIn(group: string, parameters: Parameters): boolean {
  const revives = parameters.firmFlag("revive_tokens");
  if (!revives || group === systemGroup) return revives;
  throw new ApiError(
    "invalid_parameter",
    (door) => `${term(door, "flag", "revive_tokens")} applies only to ${systemGroup}, so leave it out.`,
  );
}

function refuseUnknownTtls(entries: readonly DumpedEntry[]): void {
  const key = entries.find(({ lifetime }) => lifetime?.leftMs === null)?.key;
  if (key === undefined) return;
  const cause = `The key ${JSON.stringify(new TextDecoder().decode(key))} has a lease, but the dump does not have its TTL.`;
  throw new ApiError(
    "invalid_body",
    (door) => `${cause} Give such keys a TTL, as with ${term(door, "lease_ttl", "1h")}.`,
  );
}

/**
 * Throws if the keys are from the export of a prefix. `prefix=` may be meant to remove that prefix, or come from a
 * variable that was never set. The keys would keep their names, and overwrite those that they were copied from.
 */
function refuseEmptyPrefix(entries: readonly DumpedEntry[]): void {
  if (entries.every(({ prefixBytes }) => prefixBytes === 0)) return;
  throw new ApiError(
    "invalid_parameter",
    "prefix is empty. Give a prefix, or leave it out to keep that of the export.",
  );
}

/** What an import has in memory beside a long line: the keys of one call to the leader, and its buffers. */
const importBytes = 3 * 1024 * 1024;
/**
 * A body of up to `freeImportLength` bytes needs no reservation. Another short body counts `shortImportCopies` times,
 * because a dump can have a key every ten bytes, and an entry takes far more memory than that.
 */
const [freeImportLength, shortImportCopies] = [256, 64];
/**
 * The most memory that an import may reserve, which is enough for about 250,000 leases. The budget does not enforce a
 * limit here, because it grants any amount to an import that is alone.
 */
const maxImportBytes = 72_000_000;

async function reserveForImport(request: Request, dump: DumpReader, waitMs: number): Promise<void> {
  const memory = memoryOf(request);
  Object.assign(memory, { waitMs, use: "imports" });
  dump.reserve = async (length) => {
    if (bodyCopies * length > maxImportBytes) {
      throw new ApiError("too_large", "The dump names far more leases than a group can have. Import it in parts.");
    }
    await memory.reserve(importBytes + bodyCopies * length);
  };
  const length = Number(request.headers.get("content-length") ?? Number.NaN);
  if (length <= freeImportLength) return;
  await (length <= smallBytes ? memory.reserve(shortImportCopies * length) : dump.reserve(0));
}

export function leaseTtlMsOf(parameters: Parameters): number | null {
  return parameters.number("lease_ttl", parseTtlMs, 1, maxTtlMs, "must be a duration in ms, s, m, h or d") ?? null;
}

/** The error of an import that has written a part of the keys. */
function stopped(error: ApiError, imported: number, mayRepeat: boolean): ApiError {
  const { code, headers, position, facts, ambiguous } = error;
  // A repetition would be refused again, or reach a successor of the group.
  const isFinal = code === "idempotency_key_reused" || code === "group_deleted";
  const said: ErrorMessage = (door) => {
    const message = error.messageIn(asHttp(door));
    if (imported === 0) return message;
    const advice = mayRepeat
      ? term(door, "same_key")
      : "With an Idempotency-Key a retry continues instead of writing them again.";
    return `${message} ${term(door, "imported", `${imported}`)}${isFinal ? "" : ` ${advice}`}`;
  };
  const details = { ambiguous, headers, facts: { ...facts, imported }, ...(position && { position }) };
  return new ApiError(code, said, details);
}
