/**
 * Decides whether a group has its object's data, for registration, lists, backups and restores alike.
 *
 * Any command creates a group with its tables, even a refused call or the first step of a move. If each such group
 * counted as an object, lists would show objects that were never used, and their backups would be empty. So an object
 * is `absent` until its first real use, `present` from then on, and `moved` while its data is in an ordinary Durable
 * Object.
 */

import { hasTable } from "../../support/sql/definitions.ts";
import type { Sql } from "../../support/sql/sql.ts";
import { readMark, residenceIn } from "../base/marks.ts";
import { partNumbers } from "../base/parts.ts";
import type { BackupStatus } from "../base/replicated-class.ts";
import { nameMethod } from "../calls/ids.ts";
import type { Command } from "../codec/call-codec.ts";
import { sourcesIn } from "./move-marks.ts";
import { tablesMethod } from "./redefinition.ts";
import { residenceMethod } from "./residence.ts";
import { importMethod } from "./table-import.ts";

/**
 * The mark of a group that was never used. A command that only looks for the object sets it when it creates the tables,
 * and the first use or write deletes it. So an object that was emptied has none, and neither has one of an earlier
 * release.
 */
export const blankMark = "blank";

/** @param version of the tables */
export function occupancyOf(sql: Sql, version: number): BackupStatus["state"] {
  if (version === 0) return "absent";
  const residence = residenceIn(sql);
  if (residence > 0) return residence % 2 === 0 ? "present" : "moved";
  return readMark(sql, blankMark) === undefined ? "present" : "absent";
}

/** For a storage whose node may not be running. */
export function isPresent(sql: Sql): boolean {
  if (!hasTable(sql, "replicated_state")) return false;
  const [row] = sql.exec<{ version: number }>("SELECT version FROM replicated_state").toArray();
  return occupancyOf(sql, row?.version ?? 0) === "present";
}

/**
 * Whether a command makes an absent object present. The plain object still has the data until its copy is complete, so the rows of
 * earlier steps do not count.
 */
export function bringsObject(sql: Sql, command: Command, changesData: () => boolean): boolean {
  const steps = command.kind === "call" && command.call.method === importMethod ? command.call.args : [];
  if (steps.some((step) => "source" in Object(step))) return sourcesIn(sql).length > 0;
  return isUse(command) || changesData();
}

/** Whether a command reaches the class in a group to which no object has moved. Its caller may then rely on the rows of the setup. */
export function isUse(command: Command | undefined): boolean {
  if (command?.kind !== "call") return command?.kind === "part" && command.part !== partNumbers.notices;
  const { mustHaveMoved, method } = command.call;
  return mustHaveMoved !== true && ![residenceMethod, nameMethod, importMethod, tablesMethod].includes(method);
}
