/** Draws the origins of commands, and queries about them, without an influence on other random choices. */

import type { Origin } from "../../../../src/store/model/model.ts";
import type { Query } from "../../../../src/store/model/query-model.ts";
import { bytes } from "../../../store/machine/requests.ts";
import { Random } from "../random.ts";
import type { Settings } from "../settings.ts";
import { plainKeys } from "./draw-requests.ts";

/** The probability that a command has an origin, in some worlds. */
const usualRates = [0, 0, 0.7];
const quotas = [["b/"], ["a", "b"], ["b0", "b"], []] as const;

export class OriginDrawer {
  private readonly random: Random;
  private readonly rate: number;

  constructor({ seed, store }: Settings, client: string) {
    this.random = new Random(seed, `origins of ${client}`);
    this.rate = store?.originRate ?? new Random(seed, "origins").pick(usualRates);
  }

  origin(): { readonly origin?: Origin } {
    const { random } = this;
    if (!random.chance(this.rate)) return {};
    const prefixes = random.pick(quotas).map(bytes);
    const quota = { prefixes, maxKeys: random.below(5), maxBytes: random.pick([0, 20, 60]) };
    return { origin: { author: random.pick(["ann", "bob"]), quota: random.chance(0.5) ? quota : null } };
  }

  /** Replaces some queries whose answers the linearizability checker does not need. */
  query(asked: Query): Query {
    const { random } = this;
    if (!random.chance(this.rate)) return asked;
    if (asked.kind === "status") return { kind: "usage", prefixes: random.pick(quotas).map(bytes) };
    if (asked.kind !== "getMany") return asked.kind === "reads" ? asked : { ...asked, withUpdates: true };
    const key = bytes(random.pick([...plainKeys, "b0", "b/0"]));
    return { kind: "history", key, before: 0, limit: 1 + random.below(20), withValues: random.chance(0.5) };
  }
}
