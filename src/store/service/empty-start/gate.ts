/** Builds the gate that keeps a group of the store from starting empty, and stores what its node has found. */

import { defaultGroup } from "../../../group/base/target.ts";
import type { GroupMarks } from "../../../node/protocol/membership.ts";
import { type FoundObstacle, StartCheck } from "../../../node/start/start-check.ts";
import { StartGate } from "../../../node/start/start-gate.ts";
import { placementError } from "../../../support/settings/env.ts";
import { literal } from "../../../support/sql/table-shape.ts";
import { StoreSources, type Surroundings, unfinishedRestore } from "./obstacles.ts";

export interface GatedStore extends Surroundings {
  readonly sql: SqlStorage;
  readonly marks: () => GroupMarks | undefined;
  /** Whether its state has had any change of a key. */
  readonly isWritten: () => boolean;
}

/** SQL views, which need no page of their own. They record that this node has found no obstacle, or the last one. */
const views = { checked: "raft_start_checked", refused: "raft_start_refused" };

export function storeGate(store: GatedStore): StartGate {
  const { sql, env, group, marks, isWritten } = store;
  const has = (view: string): boolean =>
    sql.exec("SELECT 1 FROM sqlite_schema WHERE name = ?", view).toArray().length > 0;
  const sources = new StoreSources(store);
  const check = new StartCheck(sources, {
    read: () => {
      const [row] = has(views.refused) ? sql.exec<{ found: string }>(`SELECT * FROM ${views.refused}`).toArray() : [];
      return row && (JSON.parse(row.found) as FoundObstacle);
    },
    write: (found) => {
      sql.exec(`DROP VIEW IF EXISTS ${views.refused}`);
      sql.exec(`CREATE VIEW ${views.refused} AS SELECT ${literal(JSON.stringify(found))} AS found`);
    },
  });
  let wasChecked: boolean | undefined;
  return new StartGate({
    check,
    hasOtherSources: env.RAFT_BACKUPS !== undefined || store.visitor.env.RAFT_JURISDICTION !== undefined,
    // Any probe creates the nodes of `default`, so for a misspelt setting that group counts as new until its first write.
    misplaced: group === defaultGroup ? placementError(env) : null,
    restoring: unfinishedRestore(group),
    marks,
    isWritten,
    wasChecked: () => (wasChecked ??= has(views.checked)),
    checked: () => {
      // Any later backup is of this very group, so an outage of the bucket need not stop it after a restart.
      if (!sources.isCertain || isWritten()) return;
      sql.exec(`CREATE VIEW IF NOT EXISTS ${views.checked} AS SELECT 1 AS checked`);
    },
  });
}
