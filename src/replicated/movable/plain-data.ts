/**
 * Finds out whether a plain object has data that a move would lose.
 *
 * A plain object is an ordinary Durable Object. `Mover` asks `hasData` before it leaves the name to a replicated object
 * that already serves. It compares `digestOfData` with that from the time of the move, to notice writes that the plain
 * object has taken since.
 */

import { encodeHex } from "../../bytes/hex.ts";
import { sha256 } from "../../bytes/digest.ts";
import { quoted } from "../../sql/table-shape.ts";
import { nextEvent } from "../../support/observed.ts";
import { classSchema } from "../transfer/class-schema.ts";
import { hasValues } from "../transfer/plain-values.ts";
import { hasRows } from "../transfer/residence.ts";
import { TableCopy } from "../transfer/table-copy.ts";

export async function hasData(storage: DurableObjectStorage): Promise<boolean> {
  const { sql, kv } = storage;
  if ((await storage.getAlarm()) !== null || hasValues(kv)) return true;
  return classSchema(sql).some(({ type, name }) => type === "table" && hasRows(sql, quoted(name)));
}

/** Reads all rows and values. */
export async function digestOfData(ctx: DurableObjectState): Promise<string> {
  const { sql, kv } = ctx.storage;
  const copy = new TableCopy(
    sql,
    0,
    () => Promise.resolve(),
    kv,
    () => nextEvent(ctx),
  );
  await copy.update();
  return encodeHex(await sha256(copy.digests.join()));
}
