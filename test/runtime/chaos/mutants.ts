/** Deliberate mistakes that chaos runs must find, most of which show only when processes die or pause. */

import type { Sql } from "../../../src/support/sql/sql.ts";
import { SqlNodeStorage } from "../../../src/node/storage/sql-storage.ts";
import type { HardState } from "../../../src/raft/entry.ts";
import { Leader } from "../../../src/raft/leader.ts";
import type { Raft } from "../../../src/raft/raft.ts";
import { patchMethod, type Undo } from "../../simulation/core/patch.ts";
import { admitFirstWaiter, shiftMax } from "../../simulation/system/call-mutants.ts";

export interface Mutant {
  /** A description of the mistake. */
  readonly text: string;
  /** The faults that reveal it. */
  readonly nemesis: readonly string[];
  /** Installs the mistake in this process, and returns a function that removes it. */
  readonly install: () => Undo;
}

export const mutants: Readonly<Record<string, Mutant>> = {
  "volatile-vote": {
    text: "a node loses its vote when its process ends",
    nemesis: ["ballot"],
    install: () =>
      patchMethod(SqlNodeStorage.prototype, "saveHardState", (_self, [given], original) =>
        original({ ...(given as HardState), vote: null }),
      ),
  },
  "volatile-tail": {
    text: "a node loses acknowledged entries that it has not applied when its process ends",
    nemesis: ["last-copy"],
    install: () =>
      atStart((sql) => {
        sql.exec("DELETE FROM raft_log WHERE first_index > (SELECT applied_index FROM raft_state)");
      }),
  },
  "volatile-pages": {
    text: "a node loses acknowledged pages of a snapshot when its process ends",
    nemesis: ["half-state"],
    install: () => atStart((sql) => empty(sql, "raft_staged_%")),
  },
  "volatile-leases": {
    text: "a node loses the expiry times of leases when its process ends",
    nemesis: ["kill-all", "kill"],
    install: () => atStart((sql) => empty(sql, "kv_leases")),
  },
  "unconfirmed-reads": {
    text: "a leader serves reads without confirming its leadership",
    nemesis: ["pause-leader", "isolate-leader"],
    install: () =>
      patchMethod(Leader.prototype, "readIndex", (self, [context]) => {
        const raft = self["raft"] as Raft;
        raft.confirmRead({ context: context as number, index: raft.log.commitIndex });
        return true;
      }),
  },
  "second-holder": {
    text: "the place route admits the first waiter beside the holders",
    nemesis: ["transfer"],
    install: admitFirstWaiter,
  },
  "loose-limit": {
    text: "the limit command admits a call beyond the maximum",
    nemesis: ["transfer"],
    install: () => shiftMax(1),
  },
};

/** Changes the storage of a process when the next one starts with it. */
function atStart(change: (sql: Sql) => void): Undo {
  return patchMethod(SqlNodeStorage.prototype, "open", (self, _inputs, original) => {
    change(self["sql"] as Sql);
    return original();
  });
}

/** Empties those of the tables that exist. */
function empty(sql: Sql, names: string): void {
  const query = "SELECT name FROM sqlite_schema WHERE type = 'table' AND name LIKE ?";
  for (const { name } of sql.exec<{ name: string }>(query, names).toArray()) sql.exec(`DELETE FROM ${name}`);
}

let installed = "";

/** Installs the mistake with this name once; none if the name is empty. */
export function installMutant(name: string): void {
  if (name === installed) return;
  installed = name;
  mutants[name]?.install();
}
