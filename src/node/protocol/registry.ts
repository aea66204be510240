/**
 * The calls to the registry of a class, which lists its groups and knows which of them have a fault.
 *
 * A Worker can't list the objects of a class, and a health check must not visit them all. So the monitor
 * (`monitorObject`) in the namespace of each replicated class or state machine is also its registry. Leaders report
 * there what they know, and callers report the calls that have failed. docs/internals/health.md has the design.
 */

import type { GroupKind } from "./calls.ts";
import type { FailingWork } from "./work.ts";

/** How far the code of a replicated class has come since its node started. */
export const startSteps = { tables: 0, instance: 1, running: 2 } as const;

export const maxReportedTextLength = 500;
/** The most reports in one call. */
export const maxReports = 500;
/** While a fault lasts or may be recorded, a reporter repeats its report after this time. */
export const repeatReportMs = 30_000;
/** The pauses between the attempts of a report. They end before the platform ends work that outlasts a response. */
export const reportPausesMs = [2000, 5000, 10_000] as const;
export const reportTimeoutMs = 2000;
/** A fault that no report or check has confirmed for this long may have been cured. */
export const confirmedForMs = 60_000;

/** The findings of a group that serves all the same. A call that succeeds does not end them. */
export const warningCodes = ["node_down", "node_lags", "one_voter", "two_voters", "work_failing"] as const;
export type WarningCode = (typeof warningCodes)[number];
export const isWarningCode = (code: string | undefined): boolean => warningCodes.some((one) => one === code);
/** Failing work is reported at once, because its object may then be idle. It is a fault only after this time. */
export const workFailsAfterMs = 300_000;

export type FaultCode =
  | "start_failed"
  | "no_majority"
  | "store_full"
  | "data_disputed"
  | "node_paused"
  | "awaits_restore"
  | "calls_failed";

export type RegistryReport = { readonly group: string } & (
  | /** A leader has a majority. That ends each other fault, except a failure of this step or a later one. */
    {
      readonly state: "served";
      readonly step: number;
      readonly kind: GroupKind;
      readonly warning?: WarningCode | undefined;
      readonly work?: FailingWork | undefined;
      /** The leader has not heard each voter lately, so this report does not end `node_down`. */
      readonly missesVoter?: boolean;
    }
  /** The leader knows why its class does not start. */
  | { readonly state: "start_failed"; readonly step: number; readonly text: string }
  /** A health check asks the group's nodes before it relies on this. */
  | { readonly state: "suspect"; readonly code: FaultCode }
  | { readonly state: "deleted" }
);

export interface Fault {
  /** The code of a finding. */
  readonly code: string;
  readonly sinceMs: number;
  /** When it was last reported, or found by a check. Release 0.10.0 does not store it. */
  readonly confirmedMs?: number;
  /** Changes with each report, so that a check does not end a fault that was reported after it began. */
  readonly reports: number;
  /** For a class that does not start, the step and its exception. */
  readonly step?: number;
  readonly text?: string;
  /** Kept beside any other fault. */
  readonly work?: FailingWork | undefined;
  /** What the last check has found at the nodes. The registry does not interpret it. */
  readonly seen?: unknown;
}

export interface RegisteredGroup {
  readonly group: string;
  /** The name behind a hash. Null if the object has none, and missing until it was asked. */
  readonly name?: string | null | undefined;
  readonly fault?: Fault;
}

export interface RegistrySummary {
  readonly kind: GroupKind;
  readonly groups: number;
  /** The number of groups with a fault, by its code. An old fault that is no warning counts as `unconfirmed`. */
  readonly faults: Readonly<Record<string, number>>;
  /** The sums over the groups whose work has failed for `workFailsAfterMs`. Missing in release 0.10.0. */
  readonly work?: Pick<FailingWork, "failing" | "setAside" | "waiting">;
  /** Those with a fault, the urgent and old ones first, and then others by name. */
  readonly named: readonly RegisteredGroup[];
  /** The groups whose nodes a check should ask. */
  readonly due: readonly RegisteredGroup[];
}

export interface ClassDescription {
  readonly kind: GroupKind;
  /** The ids of the registries that have announced themselves. Only the monitor of `RAFT_NODE` has any. */
  readonly announced: readonly string[];
}

export interface CheckResult {
  readonly group: string;
  readonly reports: number;
  readonly outcome: "well" | "deleted" | Pick<Fault, "code" | "seen" | "work">;
}

export type RegistryCall =
  /** Returns whether any group has a fault that a successful call would end. */
  | { readonly kind: "reports"; readonly reports: readonly RegistryReport[] }
  /** Returns a `ClassDescription`. Each object of the class knows the `kind`, and answers this call without a node. */
  | { readonly kind: "describe" }
  /** Records that the namespace whose registry has this id is replicated. */
  | { readonly kind: "announce"; readonly id: string }
  /** Stores the names of objects that are listed by a hash. */
  | { readonly kind: "names"; readonly names: readonly (readonly [group: string, name: string | null])[] }
  /** Stores the results, and returns a `RegistrySummary`. */
  | {
      readonly kind: "summary";
      readonly named: number;
      readonly due: number;
      readonly results?: readonly CheckResult[];
    }
  /** Returns `RegisteredGroup`s by name, without `seen`. */
  | {
      readonly kind: "groups";
      readonly after: string;
      readonly limit: number;
      readonly onlyFaults: boolean;
      readonly onlyWork?: boolean;
    };
