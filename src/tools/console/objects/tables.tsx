/** The tables and rows of an object or a state machine, a page at a time. */

import type { VNode } from "preact";
import { useRef, useState } from "preact/hooks";
import type { RaftAdmin, RowOptions, TableList } from "../../../client/index.ts";
import { plural } from "../../../support/format.ts";
import { rowCountText } from "../../shared/table-text.ts";
import { shownText } from "../data/names.ts";
import { Freshness } from "../freshness.tsx";
import { useLoaded } from "../loading.ts";
import { Paged, usePager } from "../pager.tsx";
import { Filter, Waiting } from "../parts.tsx";
import { go, linkTo, type Route } from "../route.ts";
import type { Session } from "../session.ts";
import { Table } from "../table.tsx";
import { RowCell } from "./cell.tsx";

type Choice = Readonly<Record<string, string | undefined>>;

const operators = ["=", "!=", "<", "<=", ">", ">=", "~"];
const pageOptions = { limit: 50, value_bytes: 200 };

/** Each request loads the group's nodes into memory, so this view does not poll. */
export function TablesView({ session, route }: { readonly session: Session; readonly route: Route }): VNode {
  const choice: Choice = Object.fromEntries(route.parameters);
  const { group, node, table } = choice;
  const { admin } = session;
  const list = useLoaded(() => admin.listTables({ node }), JSON.stringify([node, table === undefined]));
  // If the chosen node does not respond, the others must stay on offer.
  const known = useRef<readonly string[]>([]);
  known.current = list.value?.nodes ?? known.current;
  const nodes = new Set([...known.current, ...(node === undefined ? [] : [node])]);
  const columns = list.value?.tables.find(({ name }) => name === table)?.columns.map(({ name }) => name) ?? [];
  return (
    <section class="rows">
      {table !== undefined && (
        <p>
          <a href={linkTo("tables", { group, node })}>All tables</a>
        </p>
      )}
      <div class="heading">
        <h1>{shownText(table ?? "Tables")}</h1>
        <select
          aria-label="Node"
          value={node ?? ""}
          onChange={(event) => go(linkTo("tables", { ...choice, node: event.currentTarget.value }))}
        >
          <option value="">Newest node</option>
          {[...nodes].map((id) => (
            <option key={id}>{id}</option>
          ))}
        </select>
      </div>
      {table === undefined ? (
        <>
          <Freshness of={list} />
          {list.value === undefined ? (
            list.isLoading && <Waiting hint="" />
          ) : (
            <Tables list={list.value} choice={choice} />
          )}
        </>
      ) : (
        <Rows key={route.parameters.toString()} {...{ admin, table, columns, choice }} />
      )}
    </section>
  );
}

function Warning({ text }: { readonly text: string | null | undefined }): VNode | null {
  return typeof text === "string" ? <p class="notice">{text}</p> : null;
}

function Tables({ list, choice }: { readonly list: TableList; readonly choice: Choice }): VNode {
  const rows = list.tables.map((table) => {
    const name = shownText(table.name);
    const link =
      table.kind === "table" ? <a href={linkTo("tables", { ...choice, table: table.name })}>{name}</a> : name;
    const columns = shownText(table.columns.map((column) => column.name).join(", "));
    return { key: table.name, cells: [link, rowCountText(table), columns] };
  });
  return (
    <>
      <Warning text={list.warning} />
      {rows.length === 0 ? (
        <p class="empty">There are no tables.</p>
      ) : (
        <Table columns={["Table", "Rows", "Columns"]} numbers={["Rows"]} rows={rows} />
      )}
    </>
  );
}

interface RowsOptions {
  readonly admin: RaftAdmin;
  readonly table: string;
  readonly columns: readonly string[];
  readonly choice: Choice;
}

function Rows({ admin, table, columns, choice }: RowsOptions): VNode {
  const { group, node, column, operator = "=", value } = choice;
  const pages = usePager();
  const [typed, setTyped] = useState({ column, operator, value: value ?? "" });
  const filter = value === undefined ? {} : ({ column, operator, value } as RowOptions);
  const { after } = pages;
  const request = { ...pageOptions, ...filter, node, after };
  const loaded = useLoaded(() => admin.listRows(table, request), after ?? "");
  const page = loaded.value;
  const next = page?.next ?? null;
  const apply = (event: Event): void => {
    event.preventDefault();
    const chosen = typed.value === "" ? {} : { ...typed, column: typed.column ?? columns[0] };
    go(linkTo("tables", { group, node, table, ...chosen }));
    // The same filter has the same address, which loads nothing by itself.
    pages.reset();
    loaded.reload();
  };
  const select = (name: "column" | "operator", label: string, options: readonly string[]): VNode => (
    <select
      aria-label={label}
      value={typed[name] ?? options[0]}
      onChange={(event) => setTyped({ ...typed, [name]: event.currentTarget.value })}
    >
      {options.map((option) => (
        <option key={option} value={option}>
          {option === "~" ? "contains" : shownText(option)}
        </option>
      ))}
    </select>
  );
  return (
    <>
      <form class="actions start" onSubmit={apply}>
        {select("column", "Column", columns)}
        {select("operator", "Operator", operators)}
        <Filter label="Value" value={typed.value} onInput={(text) => setTyped({ ...typed, value: text })} />
        <button class="button">Filter</button>
      </form>
      <Freshness of={loaded} />
      <Paged pages={pages} next={next}>
        {page === undefined && loaded.isLoading && <Waiting hint="" />}
        <Warning text={page?.warning} />
        {page !== undefined && (
          <>
            <div class="wide" role="region" aria-label="Rows" tabIndex={0}>
              <Table
                columns={page.columns.map(shownText)}
                rows={page.rows.map((row, at) => ({
                  key: String(at),
                  cells: row.map((_, position) => (
                    <RowCell key={position} {...{ admin, page, request }} row={at} column={position} />
                  )),
                }))}
              />
            </div>
            <p class="muted" role="status">
              {plural(page.rows.length, "row")} of {page.node}
              {page.examined > page.rows.length && `, among ${plural(page.examined, "row")} examined`}.
              {next !== null && " The table continues."}
            </p>
          </>
        )}
      </Paged>
    </>
  );
}
