/**
 * Buttons that degrade a region of a local cluster or let it hang, if the cluster emulates Cloudflare's network
 * (`--network`).
 */

import type { VNode } from "preact";
import type { NodeState } from "../../../client/index.ts";
import { Button } from "../parts.tsx";
import type { NetworkFaults, RegionFault } from "./stage.ts";

interface Options {
  readonly nodes: readonly NodeState[];
  readonly faults: NetworkFaults;
  readonly change: (faults: NetworkFaults) => void;
}

const words: readonly (readonly [RegionFault, string])[] = [
  ["sick", "Degrade"],
  ["hanging", "Let hang"],
];

export function RegionControls({ nodes, faults, change }: Options): VNode {
  const regions = [...new Set(nodes.flatMap((node) => node.location_hint ?? []))];
  const toggle = (region: string, fault: RegionFault): void => {
    const { [region]: present, ...others } = faults.regions;
    change({ ...faults, regions: present === fault ? others : { ...others, [region]: fault } });
  };
  return (
    <>
      {regions.map((region) => (
        <div key={region} class="control">
          <strong>{region}</strong>
          <span class="actions">
            {words.map(([fault, begin]) => (
              <Button
                key={fault}
                kind={faults.regions[region] === fault ? "main" : "plain"}
                of={region}
                onClick={() => toggle(region, fault)}
              >
                {faults.regions[region] === fault ? "Heal" : begin}
              </Button>
            ))}
          </span>
        </div>
      ))}
      <p class="muted">A degraded region fails some calls and delays the others. A hanging one answers none.</p>
    </>
  );
}
