/** Shows a value of a row, and reads the rest of one that is cut. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { Cell, RaftAdmin, RowOptions, RowPage } from "../../../client/index.ts";
import { formatBytes } from "../../../support/format.ts";
import { cellText } from "../../shared/table-text.ts";
import { shownText } from "../data/names.ts";
import { useLoaded } from "../loading.ts";
import { Button, Dialog, Problem, Waiting } from "../parts.tsx";

interface Options {
  readonly admin: RaftAdmin;
  readonly page: RowPage;
  /** The options with which the page was read. */
  readonly request: RowOptions;
  /** The positions of the value in the page. */
  readonly row: number;
  readonly column: number;
}

const maxValueBytes = 8 * 1024 * 1024;

function sizeIfCut(cell: Cell | undefined): number | undefined {
  return typeof cell === "object" ? cell?.size_bytes : undefined;
}

export function RowCell(options: Options): VNode {
  const { page, row, column } = options;
  const [isOpen, setOpen] = useState(false);
  const cell = page.rows[row]?.[column] ?? null;
  return (
    <span>
      {shownText(cellText(cell))}
      {sizeIfCut(cell) !== undefined && (
        <>
          {" "}
          <Button onClick={() => setOpen(true)} of={`of ${shownText(page.columns[column] ?? "")} in row ${row + 1}`}>
            Show all
          </Button>
        </>
      )}
      {isOpen && <WholeValue {...options} close={() => setOpen(false)} />}
    </span>
  );
}

/** A row has no address. So this reads the page again up to the row, and checks that the same row is still there. */
async function readWhole({ admin, page, request, row, column }: Options): Promise<Cell> {
  const read = (more: RowOptions): Promise<RowPage> =>
    admin.listRows(page.table, { ...request, node: page.node, ...more });
  const after = row === 0 ? request.after : (await read({ limit: row })).next;
  if (after !== null) {
    const [short, whole] = await Promise.all([
      read({ after, limit: 1 }),
      read({ after, limit: 1, value_bytes: maxValueBytes }),
    ]);
    const isSame = JSON.stringify(short.rows[0]) === JSON.stringify(page.rows[row]);
    if (isSame && whole.rows[0] !== undefined) return whole.rows[0][column] ?? null;
  }
  throw new Error("The table has changed. Close this, and choose Refresh.");
}

function WholeValue({ close, ...options }: Options & { readonly close: () => void }): VNode {
  const { page, row, column } = options;
  const { value, error } = useLoaded(() => readWhole(options), "");
  const size = formatBytes(sizeIfCut(page.rows[row]?.[column]) ?? 0);
  return (
    <Dialog title={`${shownText(page.columns[column] ?? "")} (${size})`} close={close}>
      <Problem error={error} />
      {value === undefined ? (
        error === undefined && <Waiting hint="" />
      ) : (
        <pre class="value" tabIndex={0} aria-label="Value">
          {cellText(value).split("\n").map(shownText).join("\n")}
        </pre>
      )}
    </Dialog>
  );
}
