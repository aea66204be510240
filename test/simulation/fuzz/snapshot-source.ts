/** A snapshot of the key-value store in many small pages, as a leader sends it. */

import { encodeCommand } from "../../../src/store/model/command-codec.ts";
import { KeyValueMachine } from "../../../src/store/machine/machine.ts";
import type { CommandBody } from "../../../src/store/model/model.ts";
import { putOperation } from "../../../src/store/model/operations.ts";
import { addPage, emptyChecksum } from "../../../src/node/transport/snapshot-page.ts";
import type { EncodedPage } from "../../../src/node/snapshot/snapshot-store.ts";
import { SqlSnapshots } from "../../../src/node/snapshot/sql-snapshots.ts";
import { simpleConfiguration } from "../../../src/raft/configuration.ts";
import type { Snapshot } from "../../../src/raft/message.ts";
import { NodeSql } from "../../harness/node-sql.ts";

export const snapshot: Snapshot = {
  index: 40,
  term: 2,
  timeMs: 3000,
  configuration: simpleConfiguration(["n1", "n2", "n3"]),
};

export interface Source {
  readonly sql: NodeSql;
  readonly pages: readonly EncodedPage[];
}

const maxPageBytes = 300;

export function makeSource(): Source {
  const sql = new NodeSql();
  const machine = new KeyValueMachine(sql);
  for (const [at, body] of bodies().entries()) {
    const idempotency =
      at % 5 === 0 ? { key: `key ${at}`, session: "", fingerprint: new Uint8Array(32).fill(at) } : null;
    machine.apply([{ index: at + 1, term: 2, timeMs: 1000 + at, command: encodeCommand({ body, idempotency }) }]);
  }
  return { sql, pages: pagesOf(sql, machine.tables) };
}

function bodies(): readonly CommandBody[] {
  const one = (operation: ReturnType<typeof putOperation>): CommandBody => {
    return { kind: "txn", compares: [], success: [operation], failure: [] };
  };
  const puts = Array.from({ length: 20 }, (_, at) =>
    one(
      putOperation({ key: Uint8Array.of(97 + at), value: new Uint8Array(at * 3).fill(at), contentType: "text/plain" }),
    ),
  );
  const leased = one(putOperation({ key: Uint8Array.of(1), value: Uint8Array.of(2), lease: "7" }));
  return [
    ...puts,
    { kind: "leaseGrant", id: "7", ttlMs: 60_000 },
    leased,
    { kind: "sessionOpen", ttlMs: 60_000 },
    { kind: "leaseGrant", id: "8", ttlMs: 60_000 },
  ];
}

function pagesOf(sql: NodeSql, tables: readonly string[]): readonly EncodedPage[] {
  const snapshots = new SqlSnapshots(sql);
  snapshots.openCut("cut", "n1", snapshot, tables);
  const pages: EncodedPage[] = [];
  for (let checksum = emptyChecksum; ;) {
    const page = snapshots.readCut(maxPageBytes);
    pages.push(page);
    checksum = addPage(checksum, page);
    snapshots.advanceCut(checksum);
    if (page.done) break;
  }
  snapshots.closeCut();
  return pages;
}
