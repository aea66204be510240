/** The storage of a class's registry: one row for each group, with its fault if it has one. */

import type { GroupKind } from "../protocol/calls.ts";
import {
  type CheckResult,
  type ClassDescription,
  confirmedForMs,
  type Fault,
  isWarningCode,
  type RegisteredGroup,
  type RegistryCall,
  type RegistryReport,
  type RegistrySummary,
  warningCodes,
  workFailsAfterMs,
} from "../protocol/registry.ts";
import type { Sql } from "../../support/sql/sql.ts";

/** A registry announces itself again after this time, in case the monitor of `RAFT_NODE` is new or has lost its storage. */
const announceEveryMs = 3_600_000;
const announcedPrefix = "class ";
/** Each check asks again up to so many groups that an earlier one has found unwell, so that their findings stay confirmed. */
const maxWatched = 4;

const isWarning = `fault ->> 'code' IN ('${warningCodes.join("', '")}')`;
// These conditions take the present time as `?1`.
const hasStuckWork = `(fault ->> '$.work.sinceMs' <= ?1 - ${workFailsAfterMs} OR fault ->> '$.work.setAside' > 0)`;
const isFault = `(fault ->> 'code' != 'work_failing' OR ${hasStuckWork})`;
const isUnconfirmed = `NOT ${isWarning} AND coalesce(fault ->> 'confirmedMs', 0) < ?1 - ${confirmedForMs}`;
const oldestFirst = "fault ->> 'sinceMs', name";

export class HealthRegistry {
  private readonly sql: Sql;
  private readonly kind: GroupKind;

  constructor(sql: Sql, kind: GroupKind) {
    this.sql = sql;
    this.kind = kind;
    sql.exec("CREATE TABLE IF NOT EXISTS registry_facts (name TEXT PRIMARY KEY, value NOT NULL) WITHOUT ROWID");
    sql.exec("CREATE TABLE IF NOT EXISTS registry_groups (name TEXT PRIMARY KEY) WITHOUT ROWID");
    sql.exec(`CREATE TABLE IF NOT EXISTS registry_faults (
      name TEXT PRIMARY KEY, fault TEXT NOT NULL, checked_ms INTEGER NOT NULL DEFAULT 0) WITHOUT ROWID`);
    // A name can be personal data. The cascade also erases it when release 0.10.0 removes the group.
    sql.exec(`CREATE TABLE IF NOT EXISTS registry_labels (
      name TEXT PRIMARY KEY REFERENCES registry_groups ON DELETE CASCADE, label TEXT NOT NULL) WITHOUT ROWID`);
  }

  /** Undefined for a call that is not one of the registry's. */
  answer(call: RegistryCall | undefined): unknown {
    switch (call?.kind) {
      case "reports":
        for (const report of call.reports) this.add(report);
        return this.sql.exec(`SELECT 1 FROM registry_faults WHERE NOT ${isWarning} LIMIT 1`).toArray().length > 0;
      case "describe":
        return this.describe();
      case "announce":
        this.setFact(announcedPrefix + call.id, 1);
        return null;
      case "names":
        for (const [group, name] of call.names) this.setLabel(group, name);
        return null;
      case "summary":
        for (const result of call.results ?? []) this.checked(result);
        return this.summary(call.named, call.due);
      case "groups":
        return this.page(call);
      default:
        return undefined;
    }
  }

  get mustAnnounce(): boolean {
    return Date.now() - this.fact("announcedMs") >= announceEveryMs;
  }

  announced(): void {
    this.setFact("announcedMs", Date.now());
  }

  private page({ after, limit, onlyFaults, onlyWork }: Extract<RegistryCall, { kind: "groups" }>): RegisteredGroup[] {
    const chosen = onlyWork === true ? "fault -> 'work' IS NOT NULL" : isFault;
    return this.select(
      `SELECT name, json_remove(fault, '$.seen') AS fault, label
        FROM ${onlyFaults ? "registry_faults" : allGroups} LEFT JOIN registry_labels USING (name)
        WHERE ${onlyFaults ? `${chosen} AND` : ""} name > ?2 ORDER BY name LIMIT ?3`,
      Date.now(),
      after,
      limit,
    );
  }

  private describe(): ClassDescription {
    const rows = this.sql.exec<{ name: string }>("SELECT name FROM registry_facts WHERE name GLOB 'class *'");
    const announced = Array.from(rows, ({ name }) => name.slice(announcedPrefix.length));
    return { kind: this.fact("hasStore") === 1 ? "store" : this.kind, announced };
  }

  private add(report: RegistryReport): void {
    const { group } = report;
    if (report.state === "deleted") return this.remove(group);
    // A class of the user's own can run the store's machine, whose groups are in the store's directory.
    if (report.state === "served" && report.kind === "store") return this.setFact("hasStore", 1);
    const isNew = this.sql.exec("INSERT OR IGNORE INTO registry_groups VALUES (?) RETURNING 1", group).toArray();
    if (isNew.length > 0) this.setFact("groups", this.fact("groups") + 1);
    const known = this.faultOf(group);
    const common = { confirmedMs: Date.now(), reports: (known?.reports ?? 0) + 1, work: known?.work };
    if (report.state === "served") {
      const { step, warning, work, missesVoter } = report;
      const code = missesVoter === true && known?.code === "node_down" ? known.code : warning;
      if (step <= (known?.step ?? -1)) return;
      if (code === undefined) return this.endFault(group);
      return this.setFault(group, {
        code,
        sinceMs: known?.code === code ? known.sinceMs : Date.now(),
        ...common,
        work,
      });
    }
    const earlier = isWarningCode(known?.code) ? undefined : known;
    const sinceMs = earlier?.sinceMs ?? Date.now();
    if (report.state === "suspect") return this.setFault(group, { code: report.code, ...earlier, sinceMs, ...common });
    this.setFault(group, { code: report.state, step: report.step, text: report.text, sinceMs, ...common });
  }

  private checked({ group, reports, outcome }: CheckResult): void {
    const known = this.faultOf(group);
    if (known === undefined) return;
    this.sql.exec("UPDATE registry_faults SET checked_ms = ? WHERE name = ?", Date.now(), group);
    // A leader's later report is newer than what the check has seen.
    if (known.reports !== reports && isWarningCode(known.code)) return;
    if (typeof outcome === "object") this.setFault(group, { ...known, ...outcome, confirmedMs: Date.now() });
    if (known.reports !== reports) return;
    if (outcome === "deleted") this.remove(group);
    if (outcome === "well") this.endFault(group);
  }

  private summary(named: number, due: number): RegistrySummary {
    const counts = this.sql.exec<{ code: string; count: number }>(
      `SELECT iif(${isUnconfirmed}, 'unconfirmed', fault ->> 'code') AS code, count(*) AS count
        FROM registry_faults WHERE ${isFault} GROUP BY 1`,
      Date.now(),
    );
    const faults = Object.fromEntries(Array.from(counts, ({ code, count }) => [code, count]));
    const urgentFirst = `${isUnconfirmed}, ${isWarning}, ${oldestFirst}`;
    const faulty = `SELECT * FROM registry_faults WHERE ${isFault} ORDER BY ${urgentFirst} LIMIT ?2`;
    const unwell = this.select(faulty, Date.now(), named);
    const sums = ["failing", "setAside", "waiting"].map((name) => `total(fault ->> '$.work.${name}') AS ${name}`);
    const ofWork = `SELECT ${sums.join()} FROM registry_faults WHERE ${hasStuckWork}`;
    const [work] = this.sql.exec<Record<"failing" | "setAside" | "waiting", number>>(ofWork, Date.now()).toArray();
    const others = `SELECT * FROM ${allGroups} WHERE fault IS NULL OR NOT ${isFault} ORDER BY name LIMIT ?2`;
    return {
      kind: this.kind,
      groups: this.fact("groups"),
      faults,
      ...(work && { work }),
      named: [...unwell, ...this.select(others, Date.now(), named - unwell.length)],
      due: due === 0 ? [] : this.due(due),
    };
  }

  private due(count: number): RegisteredGroup[] {
    const watched = `SELECT name FROM registry_faults WHERE checked_ms > 0 AND NOT ${isWarning}
      ORDER BY ${oldestFirst} LIMIT ${maxWatched}`;
    const order = `name NOT IN (${watched}), checked_ms, ${isWarning}, ${oldestFirst}`;
    return this.select(`SELECT * FROM registry_faults WHERE ${isFault} ORDER BY ${order} LIMIT ?2`, Date.now(), count);
  }

  private select(statement: string, ...values: (string | number)[]): RegisteredGroup[] {
    const rows = this.sql.exec<{ name: string; fault: string | null; label?: string | null }>(statement, ...values);
    // Only `setFault` and `setLabel` write this JSON.
    return Array.from(rows, ({ name: group, fault, label }) => ({
      group,
      ...(typeof label === "string" && { name: JSON.parse(label) as string | null }),
      ...(fault !== null && { fault: JSON.parse(fault) as Fault }),
    }));
  }

  /** Ignores a group that has been deleted meanwhile. */
  private setLabel(group: string, name: string | null): void {
    const insert = "INSERT OR REPLACE INTO registry_labels SELECT name, ? FROM registry_groups WHERE name = ?";
    this.sql.exec(insert, JSON.stringify(name), group);
  }

  private faultOf(group: string): Fault | undefined {
    return this.select("SELECT * FROM registry_faults WHERE name = ?", group)[0]?.fault;
  }

  private setFault(group: string, fault: Fault): void {
    this.sql.exec(
      "INSERT INTO registry_faults (name, fault) VALUES (?, ?) ON CONFLICT DO UPDATE SET fault = excluded.fault",
      group,
      JSON.stringify(fault),
    );
  }

  private endFault(group: string): void {
    this.sql.exec("DELETE FROM registry_faults WHERE name = ?", group);
  }

  private remove(group: string): void {
    this.endFault(group);
    const removed = this.sql.exec("DELETE FROM registry_groups WHERE name = ? RETURNING 1", group).toArray();
    if (removed.length > 0) this.setFact("groups", this.fact("groups") - 1);
  }

  private fact(name: string): number {
    const [row] = this.sql.exec<{ value: number }>("SELECT value FROM registry_facts WHERE name = ?", name).toArray();
    return row?.value ?? 0;
  }

  private setFact(name: string, value: number): void {
    if (this.fact(name) !== value) this.sql.exec("INSERT OR REPLACE INTO registry_facts VALUES (?, ?)", name, value);
  }
}

const allGroups = "registry_groups LEFT JOIN registry_faults USING (name)";
