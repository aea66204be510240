/** Checks a node's response to a peer and its state after that. */

import { refusalStatus } from "../../../src/node/protocol/calls.ts";
import type { Outcome } from "./fuzz-target.ts";
import { unfitForClients } from "./documented-errors.ts";
import type { SingleNode } from "./single-node.ts";

/** The codes of refused frames in src/node/transport/frame.ts. */
const codes = new Set(["bad_request", "joining", "fenced", "other_group", "stranger", "replaced", "removed"]);
/** After these refusals a node stores that it is no longer a member. */
const lessons = new Set(["other_group", "replaced"]);

/** The most CPU time that an input may take. */
const maxBusyMs = 5000;

/**
 * Sends bytes to a node and checks the effect. A refused input writes and changes nothing. An input that contradicts
 * the protocol ends the instance by an assertion, which undoes the whole turn.
 *
 * @param read reads the response to an accepted input, and throws if it is invalid
 */
export async function checkedAnswer(
  node: SingleNode,
  path: string,
  bytes: Uint8Array<ArrayBuffer>,
  read: (answer: Uint8Array) => void,
): Promise<Outcome> {
  const { object } = node;
  const [before, writes] = [node.portrait(), object.writes];
  const cpu = process.cpuUsage();
  const response = await object.call(path, bytes).catch((error: unknown) => {
    if (object.aborted !== null && error instanceof Error && error.name === "InvariantError") return null;
    throw error;
  });
  const { user, system } = process.cpuUsage(cpu);
  const busyMs = (user + system) / 1000;
  if (busyMs > maxBusyMs) throw new Error(`it took ${Math.round(busyMs)} ms of CPU time`);
  if (response === null) return "undone";
  if (object.aborted !== null) throw new Error(`the instance ended, but responded: ${object.aborted}`);
  if (response.status === 200) {
    read(new Uint8Array(await response.arrayBuffer()));
    return "accepted";
  }
  const { code, message, ambiguous } = await response.json<Record<string, unknown>>();
  if (response.status !== refusalStatus || !codes.has(String(code)) || ambiguous !== false) {
    throw new Error(`HTTP ${response.status} ${String(code)}`);
  }
  if (typeof message !== "string") throw new Error("a refusal without a message");
  if (unfitForClients.test(message)) throw new Error(`the message reveals internals: ${message}`);
  if (lessons.has(String(code))) return "accepted";
  if (object.writes !== writes) throw new Error(`refused with ${String(code)}, but rows were written: ${message}`);
  if (node.portrait() !== before) {
    throw new Error(`refused with ${String(code)}, but ${before} became ${node.portrait()}`);
  }
  return "refused";
}
