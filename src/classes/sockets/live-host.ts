/**
 * Connects the clients of a node with the group of its object.
 *
 * A client of `durable-raft/live` can be connected to any node, but only the leader can change the object. `Live`
 * therefore needs a way to propose commands: for the clients' messages, for the list of present clients, and to create
 * the tables.
 */

import { groupTarget, type Target } from "../../group/base/target.ts";
import { log } from "../../node/metrics/log-lines.ts";
import type { Env } from "../../support/settings/env.ts";
import { PresenceReporter } from "./presence-reporter.ts";
import { callIdBytes, encodePartCommand, encodeTimer, encodeWrite, type WriteCall } from "../codec/call-codec.ts";
import { partNumbers } from "../base/parts.ts";
import { ClientCalls } from "./client-messages.ts";
import { clientOf } from "../../group/client/binding-clients.ts";
import { encodeAttendance } from "./presence.ts";
import { type Clients, startMethod } from "../base/replicated-class.ts";

/** @param object the name of the node's object */
export function liveClients(env: Env, object: string): Clients {
  const [group = "", node = ""] = object.split("/");
  const target = (): Target => ({ ...groupTarget(env, group), hasFewCalls: true });
  const calls = new ClientCalls({ callAll: (made) => callAll(target(), made) });
  const propose = async (command: Uint8Array): Promise<number | null> => {
    try {
      return indexOf(await clientOf(target()).propose(target(), command, true));
    } catch {
      return null;
    }
  };
  const reporter = new PresenceReporter({
    node,
    report: (attendance) => propose(encodePartCommand(partNumbers.presence, encodeAttendance(attendance))),
    schedule: (work, afterMs) => {
      const timer = setTimeout(work, afterMs);
      return () => clearTimeout(timer);
    },
    nowMs: () => Date.now(),
  });
  return {
    updateTables: async (done) => done(await propose(encodeTimer())),
    start: () => {
      const id = crypto.getRandomValues(new Uint8Array(callIdBytes));
      return propose(encodeWrite({ id, keptMs: 0, method: startMethod, args: [] }));
    },
    changed: (live, hasEnded) => reporter.changed(live, hasEnded),
    refused: (reason) => log({ event: "connection_refused", group, node, reason }),
    receive: (live, viewer, message) => calls.receive(live, viewer, message),
  };
}

async function callAll(target: Target, calls: readonly WriteCall[]): Promise<readonly boolean[]> {
  try {
    return await clientOf(target).proposeInOrder(target, calls.map(encodeWrite));
  } catch {
    return calls.map(() => false);
  }
}

function indexOf({ position }: { readonly position: { readonly index: string } }): number {
  return Number(position.index);
}
