/** Administrative changes and pauses at the worst moment: transfers, demotions, compactions and quiescence. */

import { type Arena, type Fault, pickNode, until } from "./fault.ts";

export const groupFaults: readonly Fault[] = [
  groupFault("transfer", 2, 2, "the chosen node leads", async (arena) => {
    const leader = arena.leader();
    const target = arena.random.pick(arena.nodes.filter((node) => node !== leader));
    arena.tell(`transfers the leadership to ${target.id}`);
    await arena.call("POST", "/v1/cluster/transfer", { to: target.id });
    return await until(arena, () => arena.leader() === target, 1000);
  }),
  groupFault("compact", 2, 1, "the history is compacted during watches", async (arena) => {
    arena.tell("compacts the history every 200 ms");
    let forgotten = 0;
    for (let times = 0; times < compactions && !arena.isOver(); times += 1) {
      forgotten += Number(await forget(arena));
      await arena.sleep(200);
    }
    return forgotten > 0;
  }),
  groupFault("demote", 1, 3, "a voter was demoted and promoted again", async (arena) => {
    const { id } = pickNode(arena);
    arena.tell(`demotes ${id}`);
    // With two voters left, no failure is tolerated, so the change must be forced.
    const taken = await arena.call("POST", `/v1/cluster/members/${id}/demote?force=true`);
    await arena.sleep(arena.random.between(200, 2000));
    const isBack = await promote(arena, id);
    arena.tell(`${id} is a voter again`);
    return taken !== null && isBack;
  }),
  groupFault("silence", 1, 1, "the group becomes quiescent", async (arena) => {
    arena.tell("the clients pause");
    arena.hush(true);
    const untilMs = performance.now() + arena.random.between(2500, 5000);
    let rests = false;
    while (performance.now() < untilMs && !arena.isOver()) {
      await arena.sleep(300);
      rests ||= await isAtRest(arena);
    }
    arena.hush(false);
    arena.tell(`the clients continue; the group ${rests ? "was" : "was not"} quiescent`);
    return rests;
  }),
];

const compactions = 15;
/** Slower watches must start again. */
const keptRevisions = 10;
const maxPromotions = 50;

function groupFault(name: string, weight: number, leastNodes: number, aim: string, run: Fault["run"]): Fault {
  return { name, lane: "group", weight, leastNodes, aim, run };
}

/** Reading a node's status does not wake it. */
async function isAtRest(arena: Arena): Promise<boolean> {
  const cluster = (await arena.call("GET", "/v1/cluster")) as { readonly nodes?: readonly Seen[] } | null;
  return cluster?.nodes?.some(({ quiescent }) => quiescent === true) ?? false;
}

interface Seen {
  /** Missing if the node does not respond. */
  readonly quiescent?: boolean;
}

async function forget(arena: Arena): Promise<boolean> {
  const read = (await arena.call("GET", "/v1/kv?limit=1")) as { readonly revision?: number } | null;
  const revision = (read?.revision ?? 0) - keptRevisions;
  return revision > 0 && (await arena.call("POST", "/v1/compact", { revision })) !== null;
}

interface Member {
  readonly id: string;
  readonly role: string;
}

/** Retries until it succeeds, because a group without this vote tolerates one failure less. */
async function promote(arena: Arena, id: string): Promise<boolean> {
  for (let attempt = 0; attempt < maxPromotions; attempt += 1) {
    const status = (await arena.call("GET", "/v1/cluster/members")) as { readonly members?: readonly Member[] } | null;
    if (status?.members?.find((member) => member.id === id)?.role === "voter") return true;
    await arena.call("POST", `/v1/cluster/members/${id}/promote`);
    await arena.sleep(200);
  }
  return false;
}
