/** The logs of a local cluster's nodes, as its emulator has last seen them. */

import type { VNode } from "preact";
import type { GroupState } from "../../../client/index.ts";
import { type LogRow, Logs } from "../shared/logs.tsx";
import { wordOf } from "./scene.tsx";
import type { StageState } from "./stage.ts";

const columns = 12;

export function LiveLogs({ state, stage }: { readonly state: GroupState; readonly stage: StageState }): VNode {
  const rows = state.nodes.flatMap((node): LogRow[] => {
    const [log, fault] = [stage.logs[node.id], stage.faults[node.id]];
    if (log === undefined) return [];
    const { terms, ...indexes } = log;
    return [
      {
        ...indexes,
        id: node.id,
        state: wordOf(node, state, fault),
        isDown: fault === "stopped" || fault === "cut" || !node.reachable,
        cellAt: (index) => {
          const term = terms[terms.length - 1 - (log.lastIndex - index)];
          return term === undefined ? {} : { term };
        },
      },
    ];
  });
  return <Logs rows={rows} columns={columns} />;
}
