/** Checks that an index and a term identify one entry and one history before it. */

import type { ConfigurationChange, Entry, NodeId } from "../../../raft/entry.ts";
import { demand } from "./violation.ts";

interface Known {
  readonly entry: Entry;
  readonly previousTerm: number;
}

export class LogMatching {
  private readonly byIndex: (Known[] | undefined)[] = [];

  /**
   * Records a durable entry whose predecessor has the term `previousTerm`. If equal entries always have equal
   * predecessors, their whole histories are equal.
   */
  stored(node: NodeId, entry: Entry, previousTerm: number): void {
    const known = (this.byIndex[entry.index] ??= []);
    const same = known.find((other) => other.entry.term === entry.term);
    if (same === undefined) {
      known.push({ entry, previousTerm });
      return;
    }
    demand(
      same.previousTerm === previousTerm && equalEntries(same.entry, entry),
      "log matching",
      () => `${node} holds another entry ${entry.index} of term ${entry.term}, or another one before it`,
    );
  }
}

export function equalEntries(entry: Entry, other: Entry): boolean {
  if (entry === other) return true;
  if (entry.term !== other.term || entry.kind !== other.kind || entry.timeMs !== other.timeMs) return false;
  if ((entry.rules ?? 0) !== (other.rules ?? 0) || changeText(entry.change) !== changeText(other.change)) return false;
  const { length } = entry.data;
  if (length !== other.data.length) return false;
  for (let at = 0; at < length; at += 1) if (entry.data[at] !== other.data[at]) return false;
  return true;
}

/** A decoded change may have its fields in another order, so this lists them. */
function changeText(change: ConfigurationChange | undefined): string {
  if (change === undefined) return "";
  return JSON.stringify([change.transition, change.changes.map(({ type, id, attributes }) => [type, id, attributes])]);
}
