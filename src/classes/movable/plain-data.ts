/**
 * Computes a digest of a plain object's data.
 *
 * `Mover` compares the digest with that from the time of the move, to notice writes that the plain object has taken
 * since.
 */

import { sha256 } from "../../support/bytes/digest.ts";
import { nextEvent } from "../../support/platform/observed.ts";
import { TableCopy } from "../transfer/table-copy.ts";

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
  return (await sha256(copy.digests.join())).toHex();
}
