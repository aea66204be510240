/** Tracks the configuration in effect. */

import { assert } from "./assert.ts";
import { changeConfiguration } from "./configuration-change.ts";
import type { Configuration } from "./configuration.ts";
import type { Entry } from "./entry.ts";

export class Membership {
  private inForce: Configuration;
  private saved: Configuration;

  constructor(stored: Configuration) {
    this.inForce = stored;
    this.saved = stored;
  }

  get configuration(): Configuration {
    return this.inForce;
  }

  /**
   * Applies a configuration change. It takes effect when its entry is applied, as in etcd, and not when it is appended.
   */
  apply({ index, change }: Entry): void {
    if (change === undefined) return;
    // On an empty configuration, the added members would form a second group.
    const known = this.inForce.voters.length > 0 || change.transition === "forced";
    assert(known, `the change at ${index} reached a node that does not know its group`);
    const outcome = changeConfiguration(this.inForce, change);
    assert(outcome.changed, `the change at ${index} was committed but is invalid`);
    this.inForce = outcome.configuration;
  }

  /** Takes the configuration of a snapshot, which is saved as part of it. */
  restore(configuration: Configuration): void {
    this.inForce = configuration;
    this.saved = configuration;
  }

  /** Returns the configuration to save, or null if it is unchanged. From then on it counts as saved. */
  takeUnsaved(): Configuration | null {
    if (this.inForce === this.saved) return null;
    this.saved = this.inForce;
    return this.inForce;
  }
}
