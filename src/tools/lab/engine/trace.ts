/** Records the trace of a scenario: each message that arrives or is lost, and the changes at its receiver. */

import type { Proposal } from "../../../raft/core.ts";
import type { Entry, NodeId } from "../../../raft/entry.ts";
import type { Message } from "../../../raft/message.ts";
import type { Audience, Look, ScenarioGroup } from "./scenario-group.ts";
import { configurationText, entriesText, messageText, positionText } from "./wording.ts";

export class Trace implements Audience {
  private lines: { readonly text: string; count: number }[] = [];

  delivered(message: Message): void {
    this.tell(messageText(message));
  }

  lost(message: Message, reason: string): void {
    this.tell(`${messageText(message)}  (lost: ${reason})`);
  }

  changed(id: NodeId, before: Look, after: Look): void {
    const changes = changesOf(before, after);
    if (changes.length > 0) this.tell(`    ${id} ${changes.join("; ")}`);
  }

  proposed(id: NodeId, text: string, proposal: Proposal): void {
    if (!proposal.accepted) this.tell(`    ${id} refuses ${text}: ${proposal.reason}`);
  }

  /** Returns the lines since the last call. */
  take(): readonly string[] {
    const { lines } = this;
    this.lines = [];
    return lines.map(({ text, count }) => (count === 1 ? text : `${text}  (${count} times)`));
  }

  private tell(text: string): void {
    const last = this.lines.at(-1);
    if (last?.text === text) last.count += 1;
    else this.lines.push({ text, count: 1 });
  }
}

function changesOf(before: Look, after: Look): string[] {
  const changes: string[] = [];
  const describeRole = ({ role, term, leader }: Look): string => {
    const led = role === "follower" ? `, ${leader === null ? "no leader known" : `led by ${leader}`}` : "";
    return `${roleWords[role]} in term ${term}${led}`;
  };
  if (describeRole(before) !== describeRole(after)) changes.push(`is ${describeRole(after)}`);
  if (after.vote !== null && (after.vote !== before.vote || after.term !== before.term)) {
    changes.push(`votes for ${after.vote} in term ${after.term}`);
  }
  changes.push(...logChanges(before, after));
  if (after.commitIndex > before.commitIndex) changes.push(`commits up to ${after.commitIndex}`);
  if (configurationText(before.configuration) !== configurationText(after.configuration)) {
    changes.push(`uses ${configurationText(after.configuration)}`);
  }
  return changes;
}

export const roleWords = {
  follower: "follower",
  preCandidate: "asking for pre-votes",
  candidate: "candidate",
  leader: "leader",
} as const;

function logChanges(before: Look, after: Look): string[] {
  if (after.firstIndex > before.firstIndex) {
    return [`has the state up to ${after.firstIndex - 1} in place of its log`];
  }
  const isSame = (entry: Entry | undefined, position: number): boolean => {
    const other = before.entries[position];
    return entry !== undefined && other !== undefined && positionText(entry) === positionText(other);
  };
  const different = after.entries.findIndex((entry, position) => !isSame(entry, position));
  const kept = different < 0 ? after.entries.length : different;
  const removed = before.entries.slice(kept);
  const added = after.entries.slice(kept);
  return [
    ...(removed.length === 0 ? [] : [`removes ${removed.map(positionText).join(", ")}`]),
    ...(added.length === 0 ? [] : [`appends ${entriesText(added)}`]),
  ];
}

/**
 * Formats the logs as a table, as in the figures of the Raft paper. Each node has a row, and each index a column. A
 * cell shows the term of the entry, in parentheses if it is not committed.
 */
export function logTable(stage: ScenarioGroup, ids: readonly NodeId[]): readonly string[] {
  const looks = ids.map((id) => ({ id, ...stage.look(id) }));
  const last = Math.max(...looks.map(({ firstIndex, entries }) => firstIndex + entries.length - 1));
  const indexes = Array.from({ length: last }, (_, position) => position + 1);
  const rows = looks.map(({ id, role, term, firstIndex, commitIndex, entries }) => {
    const state = stage.isDown(id) ? "down" : roleWords[role];
    const cells = indexes.map((index) => {
      if (index < firstIndex) return "=";
      const entry = entries[index - firstIndex];
      if (entry === undefined) return "";
      return index <= commitIndex ? String(entry.term) : `(${entry.term})`;
    });
    return [id, state, String(term), ...cells];
  });
  return align([["", "", "term", ...indexes.map(String)], ...rows]);
}

function align(rows: readonly (readonly string[])[]): readonly string[] {
  const widths = (rows[0] ?? []).map((_, column) => Math.max(...rows.map((row) => (row[column] ?? "").length)));
  return rows.map((row) =>
    row
      .map((cell, column) => (column < 2 ? cell.padEnd(widths[column] ?? 0) : cell.padStart(widths[column] ?? 0)))
      .join("  ")
      .trimEnd(),
  );
}
