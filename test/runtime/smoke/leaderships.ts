/** Collects the leader of each term from the nodes' logs. */

import { parseRoleChange } from "../../../src/tools/local/node-log.ts";

export class Leaderships {
  private readonly leadersByTerm = new Map<number, Set<string>>();

  /** Reads a log line of the group `default`. */
  see(line: string): void {
    const change = parseRoleChange(line);
    if (change?.role !== "leader" || change.group !== "default") return;
    const leaders = this.leadersByTerm.get(change.term) ?? new Set();
    this.leadersByTerm.set(change.term, leaders.add(change.node));
  }

  get terms(): number {
    return this.leadersByTerm.size;
  }

  /** The latest term with a leader, and that leader. */
  newest(): { readonly term: number; readonly node: string } | undefined {
    const term = Math.max(...this.leadersByTerm.keys());
    const [node] = this.leadersByTerm.get(term) ?? [];
    return node === undefined ? undefined : { term, node };
  }

  /** Terms with more than one leader. */
  disputed(): number[] {
    return [...this.leadersByTerm].filter(([, leaders]) => leaders.size > 1).map(([term]) => term);
  }
}
