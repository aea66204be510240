/** Finds the group that a test means, because a fault in any other group would let the test pass without proving anything. */

import type { UsedGroup } from "../emulator/control-path.ts";
import { groupOf } from "../../classes/calls/object-names.ts";
import { type Address, control } from "./control.ts";
import { print } from "./start-messages.ts";

interface Choice {
  readonly group?: string | undefined;
  readonly binding?: string | undefined;
}

interface Chosen extends Choice {
  readonly group: string;
  /** Whether replicated objects of this name are in use in other classes too. */
  readonly isShared?: boolean;
}

const maxNamed = 5;

/**
 * The groups that the application has read or written. They are kept here, because the Worker loses its list in a
 * restart.
 */
export class UsedGroups {
  private readonly known = new Map<string, UsedGroup>();
  private collected: Promise<unknown> = Promise.resolve();

  /**
   * Fetches the groups that were used since the last call. The Worker reports each use only once, so this first waits
   * for any earlier call, whose response may have the group.
   */
  async collect(host: Address): Promise<void> {
    const response = this.collected.then(async () => {
      const groups = JSON.parse(await control(host, "POST", "used-groups")) as readonly UsedGroup[];
      for (const one of groups) this.known.set(`${one.binding} ${one.group}`, one);
    });
    this.collected = response.catch(() => undefined);
    await response;
  }

  /**
   * Returns the name of the group, which is a hash for some objects. Throws if several could be meant.
   *
   * @param hasStore whether the project binds `RAFT_NODE`. A test may call a replicated object and then stop the leader of a
   *   store that it has not used yet, so other classes then count only if the call names a group or a binding
   */
  async choose(host: Address, { group: name, binding }: Choice, hasStore: boolean): Promise<Chosen> {
    await this.collect(host);
    const all = [...this.known.values()];
    const wanted = binding ?? (hasStore && name === undefined ? "RAFT_NODE" : undefined);
    const used = all.filter((one) => wanted === undefined || one.binding === wanted);
    const group = name === undefined ? onlyGroup([...new Set(used.map((one) => one.group))]) : await groupOf(name);
    if (binding === undefined && used.length === 0 && all[0] !== undefined && name === undefined) {
      print(
        `Warning: This call takes the store's group default, which the test has not used. For a group of ${all[0].binding}, pass { binding: "${all[0].binding}" } or { group: "…" }.`,
      );
    }
    const found = used.filter((one) => one.group === group);
    if (found.length > 1 && found.some((one) => !one.isObject && one.binding !== "RAFT_NODE")) {
      const bindings = found.map((one) => one.binding).join(" and ");
      throw new Error(`${bindings} each have a group ${name ?? group}. Say which one you mean, with { binding: "…" }.`);
    }
    const chosen = found.find((one) => one.binding === "RAFT_NODE") ?? found[0];
    return { group, binding: chosen?.binding ?? wanted, isShared: found.length > 1 };
  }
}

function onlyGroup(groups: readonly string[]): string {
  const [first = "default"] = groups;
  if (groups.includes("default")) return "default";
  if (groups.length <= 1) return first;
  const named = groups.toSorted().slice(0, maxNamed).join(", ") + (groups.length > maxNamed ? " and others" : "");
  throw new Error(`Several groups are in use: ${named}. Say which one you mean, with { group: "…" }.`);
}
