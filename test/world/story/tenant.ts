/** A tenant of the story, with the ledger of all that the product has acknowledged to it. */

import assert from "node:assert/strict";
import type { RaftClient } from "../../../src/client/index.ts";
import { authorRoot, escapedName, privateRoot } from "../../../src/kv/private-keys.ts";
import { type Deed, features, pay, type User } from "./features.ts";
import type { Site } from "./site.ts";

export interface Home {
  readonly group: string;
  readonly partitions?: number;
}

/** In virtual time of the present deployment. */
export interface Period {
  readonly fromMs: number;
  readonly toMs: number;
}

interface Entry extends Period {
  readonly deed: Deed;
  readonly at: string;
}

/** Errors have no stack in virtual time, so their messages say where they were thrown. */
export function failedIn(place: string): (error: unknown) => never {
  return (error) => {
    throw new Error(`in ${place}: ${error instanceof Error ? error.message : String(error)}`);
  };
}

export class Tenant implements User {
  readonly name: string;
  readonly prefix: string;
  readonly secret: string;
  /** Those of its token. */
  readonly prefixes: readonly string[];
  home: Home;
  site: Site;
  token = "";
  private ledger: Entry[] = [];
  private readonly uses = new Map<string, number>();

  constructor(name: string, prefixes: readonly string[], home: Home, site: Site) {
    [this.name, this.prefixes, this.home, this.site] = [name, prefixes, home, site];
    this.prefix = prefixes.length === 0 ? "" : `${name}/`;
    this.secret = `secret of ${name}`;
  }

  get raft(): RaftClient {
    const client = this.site.connect({ ...this.home, token: this.token });
    return this.home.partitions === undefined ? client : client.partition(this.name);
  }

  use(name: string): Promise<void> {
    return this.record(name, (at) => (features[name] ?? assert.fail(name))(this, at));
  }

  /** Does something while a payment is under way. */
  async whilePaying(work: () => Promise<void>): Promise<void> {
    let done: Promise<void> | undefined;
    await this.record("once", (at) => pay(this, at, () => (done ??= work())));
  }

  /**
   * Drops what a restore to this period is documented to undo. A deed that was under way may return half done.
   *
   * @param undone the effects of later deeds that it deletes
   */
  restoredTo({ fromMs, toMs }: Period, undone: readonly Deed["effect"][]): void {
    this.ledger = this.ledger.filter((entry) => {
      const { effect } = entry.deed;
      if (entry.toMs < fromMs) return true;
      return !undone.includes(effect) && (effect !== "keys" || entry.fromMs > toMs);
    });
  }

  /** Checks each deed, and that the tenant sees nothing of the others. */
  async audit(): Promise<void> {
    await Promise.all(this.ledger.map(({ deed, at }) => deed.check().catch(failedIn(`the check of ${at}`))));
    const { raft, prefixes } = this;
    const own =
      prefixes.length === 0 ? [""] : prefixes.flatMap((prefix) => [prefix, privateRoot + escapedName(prefix)]);
    for (const prefix of own) {
      for await (const entry of raft.list({ prefix, limit: 1000 })) {
        const [secret = this.secret] = /secret of \w+/.exec(entry.text() ?? "") ?? [];
        assert.equal(secret, this.secret, `${this.name} can read ${entry.key}`);
      }
    }
    const stranger =
      prefixes.length === 0
        ? this.site.connect({ group: "orders", partitions: 2, token: this.token }).partition("north")
        : raft;
    for (const prefix of ["", authorRoot]) await assert.rejects(stranger.list({ prefix }), /forbidden/);
  }

  private async record(feature: string, act: (at: string) => Promise<Deed>): Promise<void> {
    const [fromMs, number] = [this.site.nowMs, (this.uses.get(feature) ?? 0) + 1];
    this.uses.set(feature, number);
    const at = `${this.prefix}${feature}${number}/`;
    const deed = await act(at).catch(failedIn(at));
    this.ledger.push({ deed, at, fromMs, toMs: this.site.nowMs });
  }
}
