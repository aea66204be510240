/** A table whose rows become cards on a phone. */

import type { ComponentChildren, VNode } from "preact";

interface Row {
  readonly key: string;
  /** One for each column. The first one names the row. */
  readonly cells: readonly ComponentChildren[];
  readonly actions?: ComponentChildren;
  readonly kind?: string;
}

interface TableOptions {
  readonly columns: readonly string[];
  /** The columns that have numbers. */
  readonly numbers?: readonly string[];
  readonly rows: readonly Row[];
}

export function Table({ columns, numbers = [], rows }: TableOptions): VNode | null {
  const classOf = (column: string): string | undefined => (numbers.includes(column) ? "number" : undefined);
  const [first = "", ...others] = columns;
  const hasActions = rows.some(({ actions }) => actions !== undefined);
  return (
    <table class="cards">
      <thead>
        <tr>
          <th>{first}</th>
          {others.map((column) => (
            <th key={column} class={classOf(column)}>
              {column}
            </th>
          ))}
          {hasActions && (
            <th>
              <span class="unseen">Changes</span>
            </th>
          )}
        </tr>
      </thead>
      <tbody>
        {rows.map(({ key, cells: [name, ...cells], actions, kind }) => (
          <tr key={key} class={kind}>
            <th scope="row" data-label={first}>
              {name}
            </th>
            {others.map((column, at) => (
              <td key={column} data-label={column} class={classOf(column)}>
                {cells[at]}
              </td>
            ))}
            {hasActions && (
              <td>
                <div class="actions">{actions}</div>
              </td>
            )}
          </tr>
        ))}
      </tbody>
    </table>
  );
}
