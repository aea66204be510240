/** A store over a database of its own, in Node's SQLite. */

import type { StoreOptions } from "../../../src/store/machine/machine.ts";
import { NodeSql } from "../../harness/node-sql.ts";
import { StoreOver } from "./store-over.ts";

/** Low enough for nearly every test to merge the index. */
export const tinyIndex = { maxRecentKeys: 3, mergedKeys: 2, maxRecentRows: 6, eraRows: 4, deletedRows: 2 };

export class TestStore extends StoreOver {
  readonly sql: NodeSql;

  constructor(options: StoreOptions = {}, sql = new NodeSql()) {
    super({ sql, transaction: (body) => sql.transaction(body) }, options);
    this.sql = sql;
  }

  /** A store with other options over the same tables. */
  reopened(options: StoreOptions): TestStore {
    return Object.assign(new TestStore(options, this.sql), { rules: this.rules });
  }
}
