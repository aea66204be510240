/**
 * Carries the pending effects of an object in its export.
 *
 * They may have been sent since the export, so only the caller of a restore can decide whether to send them. They
 * travel as a fourth block of a page that replaces an empty range of the schedules.
 */

import { ApiError } from "../../group/base/errors.ts";
import { decodePage, encodePage } from "../../support/sql/page-codec.ts";
import { copiedEffectId } from "../effects/effect-copies.ts";
import { methodIn, partsOfQueue } from "../effects/stored-names.ts";
import { effectsIn } from "./table-import.ts";
import { type TransferPage, pageOf } from "./table-pages.ts";

export const effectsTable = "replicated_effects";
export const schedulesTable = { name: "replicated_schedules", key: ["id"], columns: ["id"] };
/** The most effects that a refusal lists in its facts, and in its message. */
const maxListed = { facts: 100, message: 3 };

/** Returns a function for the pages of one export, in their order. It returns the pages that take the place of each. */
export function carryingEffects(): (page: TransferPage) => readonly TransferPage[] {
  // The effects that maintenance has copied into the schedules continue without a choice.
  const copied = new Set<unknown>();
  return (page) => {
    if (page.table !== effectsTable && page.table !== schedulesTable.name) return [page];
    const { columns } = page;
    const rows = decodePage(page.exact)[2]?.rows ?? [];
    if (page.table === schedulesTable.name) {
      for (const row of rows) copied.add(copiedEffectId(row[columns.indexOf("method")] as string));
      return [page];
    }
    const pending = rows.filter((row) => !copied.has(row[columns.indexOf("id")]));
    if (pending.length === 0) return [];
    const empty = pageOf(schedulesTable, [0], [0], []);
    const blocks = [...decodePage(empty.exact), { table: effectsTable, columns, rows: pending }];
    return [{ ...empty, exact: encodePage(blocks, page.exact.length) }];
  };
}

/** Collects what the caller of a restore needs for its choice. */
export class EffectList {
  count = 0;
  private readonly first: { readonly id: string; readonly target: string; readonly method: string | null }[] = [];

  add(page: TransferPage): void {
    for (const { id, target, method } of effectsIn(page)) {
      if ((this.count += 1) > maxListed.facts) continue;
      this.first.push({ id, target: partsOfQueue(target).target, method: method === null ? null : methodIn(method) });
    }
  }

  refusal(): ApiError {
    const { count, first } = this;
    const named = first.slice(0, maxListed.message).map(({ id, target }) => `${target} (idempotency key ${id})`);
    const list = [...named, ...(count > named.length ? [`and ${count - named.length} more`] : [])].join(", ");
    const what = count === 1 ? "1 pending effect" : `${count} pending effects`;
    const cause = `The backup has ${what}, which may have been sent since: ${list}.`;
    const message = `${cause} Restore it with the option effects set to "send" or "drop".`;
    return new ApiError("effects_pending", message, { facts: { count, effects: first } });
  }
}
