/**
 * Lets a restore look at the tables of an object, and replace them with those of the export's version.
 *
 * An export fits only the tables of its own version. If the object has others, the restore first sends a
 * `Redefinition`, which the log carries as a migration to that version. When the rows have arrived, the class migrates
 * them like those of any object that has slept through a deploy.
 */

import { shapeReader, type SchemaEntry } from "../../support/sql/table-shape.ts";
import { machineTables } from "../../support/sql/definitions.ts";
import { isReservedName } from "../../support/sql/reserved-names.ts";
import type { Sql } from "../../support/sql/sql.ts";
import { isVacant } from "../base/marks.ts";
import { type ReplicatedClass, tableVersionIn } from "../base/replicated-class.ts";
import type { Identity } from "../calls/ids.ts";
import { classSchema } from "./class-schema.ts";
import { isJournal } from "./migration-journals.ts";

/**
 * As a read it returns the `Outline`. As a write it applies its `Redefinition`, or without one migrates the tables. No
 * class can have a method of this name.
 */
export const tablesMethod = "#tables";

export interface Redefinition {
  /** The number of the restore. */
  readonly copy: number;
  readonly version: number;
  /** Without it, `onCreate` and the steps up to `version` create the tables. */
  readonly schema?: readonly SchemaEntry[] | undefined;
  /** See `TablePage.needsHold`. */
  readonly needsHold?: boolean;
  /** The name whose hash is the group. A deleted object has lost it. */
  readonly name?: string | undefined;
  /** What `ctx.id` shows from now on. */
  readonly identity?: Identity | undefined;
}

export interface Outline {
  /** The version of the tables. 0 if the object has none yet. */
  readonly version: number;
  readonly classVersion: number;
  readonly isWrapped: boolean;
  readonly isVacant: boolean;
  /** Whether the class can create the tables of an earlier version. A setup always creates the latest ones. */
  readonly hasSteps: boolean;
  /** See `ClassConstructor.setupOwnsTables`. Tables of one version can then differ. 0.10.0 does not send it. */
  readonly setupOwnsTables?: boolean;
  readonly schema: readonly SchemaEntry[];
  readonly tables: readonly {
    readonly name: string;
    readonly columns: readonly string[];
    readonly isJournal: boolean;
  }[];
}

export function outlineOf(sql: Sql, { version, isWrapped, code }: ReplicatedClass): Outline {
  const tables = machineTables(sql).filter((name) => !isReservedName(name));
  const shapes = tables.map(shapeReader(sql));
  return {
    version: tableVersionIn({ sql }),
    classVersion: version,
    isWrapped: isWrapped === true,
    isVacant: isVacant(sql),
    hasSteps: code === undefined || (code.hasOnCreate && code.setupRuns !== "once-per-version"),
    setupOwnsTables: code?.setupOwnsTables === true,
    schema: classSchema(sql),
    tables: shapes.map((one) => ({ name: one.name, columns: [...one.affinities.keys()], isJournal: isJournal(one) })),
  };
}
