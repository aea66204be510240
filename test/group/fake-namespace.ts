/** The binding `RAFT_NODE` of a Worker, with a `FakeGroup` for each name, and a record of all calls. */

import { type Env, regions, systemGroup } from "../../src/support/settings/env.ts";
import { defaultGroup, groupTarget, type Target } from "../../src/group/base/target.ts";
import { internalOrigin, internalPath } from "../../src/node/protocol/calls.ts";
import { newProjectVariables } from "../harness/new-project.ts";
import { FakeGroup } from "./fake-group.ts";
import type { Call } from "./faults.ts";

/** Each of `n1` to `n9` has another region. */
export function regionOf(id: string): string {
  return regions[Number(id.slice(1))] ?? regions[0];
}

/** Nodes of a deployment whose own timing lacks a part of the protocol. */
export function nodesWithout(flag: "quorumReads" | "repeatWrites"): FakeNamespace {
  return new FakeNamespace(undefined, { RAFT_TIMINGS: { world: { extends: "world", [flag]: false } } });
}

export class FakeNamespace {
  /** All calls to nodes, in order. */
  readonly calls: Call[] = [];
  readonly ids: readonly string[];
  private readonly variables: Partial<Env>;
  private readonly groups = new Map<string, FakeGroup>();

  constructor(ids: readonly string[] = ["n1", "n2", "n3"], variables: Partial<Env> = {}) {
    this.variables = variables;
    this.ids = ids;
  }

  group(name = defaultGroup): FakeGroup {
    const group = this.groups.get(name) ?? new FakeGroup(name, this.ids);
    this.groups.set(name, group);
    return group;
  }

  /** Returns the environment of a new project's Worker with these nodes, which accepts requests for `localhost`. */
  env(more: Partial<Env> = {}): Env {
    return {
      ...newProjectVariables,
      RAFT_NODE: this as unknown as DurableObjectNamespace,
      RAFT_MEMBERS: this.ids.map((id) => ({ id, role: "voter", locationHint: regionOf(id) })),
      RAFT_OPEN: "loopback",
      ...this.variables,
      ...more,
    };
  }

  /** Returns the default group as the target of a request. */
  target(timeoutMs?: number): Target {
    return groupTarget(this.env(), defaultGroup, timeoutMs);
  }

  /** All calls except those for the status. */
  get requests(): readonly Call[] {
    return this.calls.filter(({ path }) => path !== internalPath.status);
  }

  /** The nodes that received such calls, in order, without those by which the Worker registers groups. */
  asked(): string[] {
    return this.requests.filter(({ group }) => group !== systemGroup).map(({ node }) => node);
  }

  getByName(name: string, options?: DurableObjectNamespaceGetDurableObjectOptions): { fetch: typeof fetch } {
    const [group = "", node = ""] = name.split("/");
    return {
      fetch: async (input, init): Promise<Response> => {
        const request = new Request(input, init);
        const body = new Uint8Array(await request.arrayBuffer());
        const path = request.url.slice(internalOrigin.length);
        const signal = init?.signal ?? request.signal;
        const call: Call = { group, node, path, headers: request.headers, body, options, signal };
        this.calls.push(call);
        // As over a network, a response is never immediate.
        await new Promise((resolve) => setImmediate(resolve));
        return await this.group(group).handle(call);
      },
    };
  }
}
