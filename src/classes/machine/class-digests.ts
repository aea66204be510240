/**
 * Computes the digests by which the nodes of a replicated object compare their rows and definitions.
 *
 * A "shape" describes the key and the columns of one table, and so how its rows are read. A node creates the tables of
 * the parts only when it first needs them.
 */

import { machineTables } from "../../support/sql/definitions.ts";
import { isReservedName } from "../../support/sql/reserved-names.ts";
import {
  type DigestPart,
  digestShapes,
  readExactShape,
  readShapes,
  type Shape,
  versionOf,
} from "../../support/sql/digest-tables.ts";
import { RowHash } from "../../support/sql/row-hash.ts";
import type { Sql } from "../../support/sql/sql.ts";
import { BoundedMap } from "../../support/memory/bounded-map.ts";
import type { ClassState } from "./class-state.ts";
import { isPartTable } from "./part-tables.ts";
import { earlierValuesTable } from "../earlier-releases/earlier-values.ts";
import type { RowCapture } from "../tables/row-capture.ts";
import type { WatchedSchema } from "../tables/watched-schema.ts";

/** All objects of a class have the same shapes, and each takes some kilobytes. So the isolate shares them. */
const knownShapes = new BoundedMap<string, Shape>(1000);

/** An instance of this class is valid until the definition of a table, an index, a view or a trigger changes. */
export class ClassDigests {
  private readonly sql: Sql;
  /**
   * The shapes of all tables except those of the parts. Only digests of the same `version` are compared, and that is
   * derived from these shapes. If it depended on the parts, a node that has lost all rows of one would escape the
   * comparison.
   */
  private readonly shapes: readonly Shape[];
  private readonly version: string;
  /**
   * The shapes, and the names of all indexes, views and triggers. They are part of the digest: definitions come with
   * the log, so a node with other ones differs. Under 0.2.0 a constructor could add some without the log.
   */
  private readonly definitions: string;

  constructor(sql: Sql, capture: RowCapture, state: Pick<ClassState, "version" | "hasLeftovers">) {
    const schema = state.version === 0 ? null : capture.watch();
    this.sql = sql;
    this.shapes = schema === null ? [] : shapesOf(sql, schema, state.hasLeftovers);
    this.version = versionOf(this.shapes.filter(({ table }) => isReservedName(table)));
    // A snapshot changes the order and the spelling of definitions.
    const names = schema?.entries.map(({ type, name }) => `${type} ${name}`).toSorted();
    this.definitions = JSON.stringify([versionOf(this.shapes), names]);
  }

  /** @param partTables the tables of the parts that have rows */
  of(from: string, work: number, partTables: readonly string[]): DigestPart {
    const shapes = [...this.shapes, ...readShapes(this.sql, partTables)];
    const sorted = shapes.toSorted((one, other) => (one.table < other.table ? -1 : 1));
    const rows = digestShapes(this.sql, sorted, from, work);
    const hash = new RowHash();
    hash.add(this.definitions + rows.value);
    return { ...rows, version: this.version, value: hash.value };
  }
}

/**
 * Snapshots of 0.2.0 have changed the types of some values, and the rowids. A class can notice either, so the digests
 * of its tables include both. Neither matters in the library's own tables, whose digests leave them out.
 */
function shapesOf(sql: Sql, { tables }: WatchedSchema, hasLeftovers: boolean): readonly Shape[] {
  return machineTables(sql)
    .filter((name) => !isPartTable(name) && name !== earlierValuesTable)
    .flatMap((name) => {
      const own = tables.find((table) => table.name === name);
      if (own === undefined) return readShapes(sql, [name]);
      // "Leftovers" are tables that a constructor has created without the log under 0.2.0. The migration that takes
      // them over makes their rowids equal, but first waits for this comparison. So until then, rowids are left out if
      // possible.
      const byKey = hasLeftovers ? readExactShape(sql, name, undefined) : undefined;
      return byKey ?? readExactShape(sql, name, own.hasHiddenKey ? own.key[0] : undefined) ?? [];
    })
    .map((shape) => knownShapes.ensure(JSON.stringify(shape), () => shape));
}
