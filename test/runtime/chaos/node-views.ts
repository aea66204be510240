/** Describes the nodes' states when writes fail for long, to help find the reason. */

import { send } from "./http.ts";
import type { NodeHandle } from "./node-handle.ts";

interface Cluster {
  readonly nodes: readonly View[];
}

/** The status of a node. */
interface View {
  readonly id: string;
  readonly role?: string;
  readonly member?: string;
  readonly term?: number;
  readonly leader?: string | null;
  readonly quiescent?: boolean;
  readonly log?: { readonly last_index: number; readonly commit_index: number };
}

/** Returns a line for each node: the state of its process and its own status. */
export async function viewsOf(nodes: readonly NodeHandle[]): Promise<string[]> {
  return await Promise.all(nodes.map(async (node) => `${node.id} is ${node.state}: ${await viewOf(node)}`));
}

async function viewOf({ id, url }: NodeHandle): Promise<string> {
  const answer = await send("GET", `${url}/v1/cluster?timeout=1s`);
  if (typeof answer !== "object" || answer.status !== 200) return "no answer";
  const { nodes } = JSON.parse(answer.text) as Cluster;
  const view = nodes.find((node) => node.id === id);
  if (view?.log === undefined) return "no status";
  const { role, member, term, leader, quiescent, log } = view;
  const rest = quiescent === true ? ", at rest" : "";
  return `${role} (${member}) in term ${term}, led by ${leader}${rest}, committed ${log.commit_index} of ${log.last_index}`;
}
