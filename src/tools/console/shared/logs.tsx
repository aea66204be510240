/** Draws the logs of a group one below the other, with a column for each index and a colour for each term. */

import type { VNode } from "preact";

export interface LogCell {
  /** Missing if it is not known. */
  readonly term?: number;
  /** A short name for the entry's content. */
  readonly text?: string;
}

export interface LogRow {
  readonly id: string;
  /** The node's role or fault, in a word. */
  readonly state: string;
  readonly isDown: boolean;
  /** Entries before this index have been compacted. */
  readonly firstIndex: number;
  readonly lastIndex: number;
  readonly commitIndex: number;
  readonly cellAt: (index: number) => LogCell;
  /** The leader's indexes for this node (Raft paper, figure 2). */
  readonly progress?: { readonly matchIndex: number; readonly nextIndex: number } | undefined;
}

interface LogsOptions {
  readonly rows: readonly LogRow[];
  /** How many indexes are shown. If the longest log has more, the columns end at its last index. */
  readonly columns: number;
  readonly caption?: string;
  /** Adds columns for the `progress` of the rows. */
  readonly hasProgress?: boolean;
}

const usualCaption =
  "Each entry shows its term. A solid entry is committed as far as that node knows, and the bar is its commit index.";

/**
 * The number of colours for terms, after which they repeat. It is enough for figure 7 of the Raft paper, which has
 * eight terms.
 */
const termColours = 8;

/** The class that gives an element the colour of a term, as `--term`. */
export function termClass(term: number | undefined): string {
  return term === undefined || term === 0 ? "term-none" : `term-${term % termColours}`;
}

export function Logs({ rows, columns, caption = usualCaption, hasProgress = false }: LogsOptions): VNode {
  const last = Math.max(columns, ...rows.map(({ lastIndex }) => lastIndex));
  const first = last - columns + 1;
  const indexes = Array.from({ length: columns }, (_, at) => first + at);
  // Longer numbers would not fit into a column, so only their last digits are shown.
  const isLong = last >= 1000;
  return (
    <table class="logs">
      <caption>{caption}</caption>
      <thead>
        <tr>
          <th scope="col">index{isLong && <small>from {first}</small>}</th>
          {indexes.map((index) => (
            <th key={index} scope="col">
              {isLong ? `’${String(index).slice(-2)}` : index}
            </th>
          ))}
          {hasProgress &&
            ["match", "next"].map((name) => (
              <th key={name} scope="col" class="progress">
                {name}
              </th>
            ))}
        </tr>
      </thead>
      <tbody>
        {rows.map((row) => (
          <tr key={row.id} class={row.isDown ? "down" : ""} data-node={row.id}>
            <th scope="row">
              {row.id} <small>{row.state}</small>
            </th>
            {row.lastIndex < first && first > 1 ? (
              <Behind row={row} last={last} columns={columns} />
            ) : (
              indexes.map((index) => <Cell key={index} row={row} index={index} />)
            )}
            {hasProgress &&
              [row.progress?.matchIndex, row.progress?.nextIndex].map((index, at) => (
                <td key={at} class="progress">
                  {index}
                </td>
              ))}
          </tr>
        ))}
      </tbody>
    </table>
  );
}

/** A log that ends before the first column. */
function Behind({
  row,
  last,
  columns,
}: {
  readonly row: LogRow;
  readonly last: number;
  readonly columns: number;
}): VNode {
  const { firstIndex, lastIndex } = row;
  const term = lastIndex < firstIndex ? undefined : row.cellAt(lastIndex).term;
  return (
    <td class="behind" colSpan={columns}>
      ends at {lastIndex}
      {term !== undefined && ` in term ${term}`}, {last - lastIndex} entries behind
    </td>
  );
}

function Cell({ row, index }: { readonly row: LogRow; readonly index: number }): VNode {
  const next = index === row.progress?.nextIndex ? "next-index" : "";
  if (index > row.lastIndex) return <td class={next} />;
  const mark = index === row.commitIndex ? `commit-index ${next}` : next;
  if (index < row.firstIndex) {
    return (
      <td class={mark}>
        <span class="log-entry compacted" title="Compacted into a snapshot">
          =
        </span>
      </td>
    );
  }
  const { term, text } = row.cellAt(index);
  const state = index <= row.commitIndex ? "committed" : "uncommitted";
  return (
    <td class={mark}>
      <span
        class={`log-entry ${state} ${termClass(term)}`}
        title={`Index ${index}, term ${term ?? "unknown"}, ${state}`}
      >
        <b>{term ?? "?"}</b>
        {text !== undefined && <i>{text}</i>}
      </span>
    </td>
  );
}
