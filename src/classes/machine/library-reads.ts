/**
 * Answers the reads that the library itself sends to an object, which run no code of the class.
 *
 * Exports, backups and the lookup of ids send queries with method names that no class can have, such as `#export`.
 */

import type { Sql } from "../../support/sql/sql.ts";
import { isHalfRestored } from "../base/marks.ts";
import { backupStatusMethod, type Parts, type ReplicatedClass } from "../base/replicated-class.ts";
import { findEntry, indexMethod } from "../calls/id-index.ts";
import { type Call, encodeResult } from "../codec/call-codec.ts";
import { findWork, listedItem, workMethod, type WorkQuery } from "../effects/work-list.ts";
import type { ChangeNotices } from "../transfer/change-notices.ts";
import { cutMethod, type CutRequest, type ExportCut } from "../transfer/export-cut.ts";
import { outlineOf, tablesMethod } from "../transfer/redefinition.ts";
import { exportMethod, exportRanges, type ExportRequest } from "../transfer/table-export.ts";
import { halfRestored } from "../transfer/table-import.ts";
import type { PartTables } from "./part-tables.ts";

interface LibraryHost {
  readonly sql: Sql;
  readonly object: ReplicatedClass;
  readonly parts: Parts;
  readonly partTables: PartTables;
  readonly notices: ChangeNotices;
  readonly exportCut: ExportCut;
}

/** Returns the encoded result, or null if the call is meant for the class. */
export function libraryRead(host: LibraryHost, { method, args }: Call): Uint8Array | null {
  const [{ sql }, { isWrapped }] = [host, host.object];
  const returned = (value: unknown): Uint8Array => encodeResult({ kind: "returned", value }, method);
  switch (method) {
    // `forward` sends this empty name to learn whether the class comes from `replicate()`.
    case "":
      return isWrapped === true ? returned(undefined) : null;
    case indexMethod:
      return returned(findEntry(sql, String(args[0]), isWrapped === true));
    case backupStatusMethod:
      return returned(host.notices.backupStatus());
    case tablesMethod:
      return returned(outlineOf(sql, host.object));
    case cutMethod:
      return encodeResult(host.exportCut.answer(args[0] as CutRequest, isWrapped), method);
    case exportMethod:
      if (isHalfRestored(host.partTables)) return encodeResult({ kind: "threw", error: halfRestored() }, method);
      return returned(exportRanges(sql, args[0] as ExportRequest, isWrapped));
    case workMethod: {
      const query = args[0] as WorkQuery;
      const { found, next } = findWork(host.parts, query, host.object.circumstances().timeMs);
      return returned({ items: found.map((one) => listedItem(one, query.details === true)), next });
    }
    default:
      return null;
  }
}
