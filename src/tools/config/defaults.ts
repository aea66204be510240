/** The settings of a new store, for `raftctl init`, `raftctl add` and `withStore` alike. */

import { type Region, roundTripMs } from "../emulator/network/rules.ts";

export interface Layout {
  /** The region of each voter. */
  readonly regions: readonly Region[];
  readonly jurisdiction?: string;
}

/** The layouts that a user can choose by name. The first one is the default. */
export const presets = {
  europe: { regions: ["weur", "enam", "eeur"] },
  america: { regions: ["enam", "wnam", "weur"] },
  asia: { regions: ["apac-se", "apac-ne", "oc"] },
  world: { regions: ["enam", "weur", "wnam", "eeur", "apac"] },
} as const satisfies Record<string, Layout>;

/**
 * The layouts that keep all nodes within a jurisdiction. Each has only two regions, so one of them has a majority of
 * the voters.
 */
export const jurisdictions = {
  eu: { regions: ["weur", "eeur", "weur"], jurisdiction: "eu" },
  us: { regions: ["enam", "wnam", "enam"], jurisdiction: "us" },
} as const satisfies Record<string, Layout>;

/**
 * The regions that can serve as spares. Cloudflare's other regions overlap with these, or have no Durable Objects of
 * their own.
 */
const distinctRegions: readonly Region[] = ["enam", "wnam", "weur", "eeur", "apac-ne", "apac-se", "oc"];

/**
 * Returns the regions in which a repair may replace a lost node: those of the jurisdiction, or else the two unused ones
 * that are nearest to the voters.
 */
export function spareRegionsOf({ regions: voters, jurisdiction }: Layout): readonly Region[] {
  if (jurisdiction !== undefined) return [...new Set(voters)];
  const isUsed = (region: Region): boolean => voters.some((voter) => region.startsWith(voter));
  const distanceMs = (region: Region): number => voters.reduce((sum, voter) => sum + roundTripMs(region, voter), 0);
  const unused = distinctRegions.filter((region) => !isUsed(region));
  return unused.toSorted((one, other) => distanceMs(one) - distanceMs(other)).slice(0, 2);
}

/**
 * Returns the storage limit of each node on the Free plan, which allows 5 GB for an account. Each voter gets an equal
 * part, and two more parts are left for a repair and for other objects.
 */
export function freeStoreBytes({ regions: voters }: Layout): number {
  return Math.min(1000, Math.floor(5000 / (voters.length + 2))) * 1_000_000;
}

/** The history of a new store. An existing one gets no age, because that would delete its older history. */
export const existingHistory = { keepRevisions: 100_000 };
const newHistory = { ...existingHistory, keepMs: 30 * 86_400_000 };

interface Plan {
  readonly layout: Layout;
  readonly isFree?: boolean | undefined;
}

export function variablesFor({ layout, isFree }: Plan): Readonly<Record<string, unknown>> {
  return {
    RAFT_MEMBERS: layout.regions.map((locationHint, position) => ({ id: `n${position + 1}`, locationHint })),
    ...(layout.jurisdiction !== undefined && { RAFT_JURISDICTION: layout.jurisdiction }),
    RAFT_REPAIR: { spareRegions: spareRegionsOf(layout) },
    RAFT_HISTORY: newHistory,
    ...(isFree === true && { RAFT_STORE: { maxBytes: freeStoreBytes(layout) } }),
  };
}

/** A leader calls its peers for as long as it leads, and a large backup needs more CPU time than the default of 30 s. */
export const storeLimits = { subrequests: 10_000_000, cpu_ms: 300_000 };

/**
 * Disables Workers Cache for an entrypoint. That cache also applies to calls over `ctx.exports`, so each read of
 * `connect()` would pass its tiers, and be billed as a request.
 */
export const uncachedEntrypoint = { type: "worker", cache: { enabled: false } };

/**
 * The oldest compatibility date for the store's Worker. Only from then on may a request resolve a promise of another
 * one, which is needed when several requests share one call to a node.
 */
export const minCompatibilityDate = "2024-10-14";

/**
 * Returns the compatibility flags that the store needs and the Worker does not have yet. It leaves out a feature that
 * the project has already enabled or disabled, or that its date implies, because the runtime may refuse such a flag.
 */
export function missingFlags(date = "", present: readonly string[] = []): string[] {
  // Without `ctx.exports`, Cloudflare's vitest plugin does not find the entrypoint `Raft`.
  return [...(date < "2026-11-17" ? ["request_signal"] : []), ...(date < "2025-11-17" ? ["ctx_exports"] : [])]
    .filter((feature) => !present.some((flag) => flag.endsWith(`able_${feature}`)))
    .map((feature) => `enable_${feature}`);
}
