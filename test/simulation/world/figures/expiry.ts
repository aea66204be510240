/** Prices the one wake in which a group that is never called again deletes its remains. */

import type { Figure } from "../benchmark/scenes.ts";
import { type Kind, kinds } from "../expiry/customers.ts";
import * as library from "../../../../src/index.ts";
import { day, hour, inProject } from "../world.ts";

function expiry(name: string, kind: Kind): Figure {
  return {
    name: `expiry in 10,000 idle groups: ${name}`,
    unit: "$",
    measure: () =>
      inProject({ nodeClass: kind.nodeClass(library), vars: { RAFT_BACKUPS: undefined } }, async (world) => {
        const customers = kind.open(world);
        for (let number = 0; number < 10; number += 1) await customers.add(`c${number}`);
        await customers.remove("c0");
        await world.sleep(hour);
        const { dollarsPerMillion, requests, rows } = await world.metered(1, () => world.sleep(365 * day));
        return { values: [dollarsPerMillion / 100], detail: `each: ${requests} requests, ${rows} rows written` };
      }),
  };
}

export const figures: readonly Figure[] = Object.entries(kinds).map(([name, kind]) => expiry(name, kind));
