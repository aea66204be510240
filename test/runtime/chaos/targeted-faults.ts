/**
 * Faults that kill a process right after it has made a promise, and check that it keeps the promise after its restart.
 */

import { decodeFrame } from "../../../src/node/transport/frame.ts";
import type { Message } from "../../../src/raft/message.ts";
import { type Arena, cutOff, type Fault, until } from "./fault.ts";
import type { Exchange } from "./network.ts";
import type { NodeHandle } from "./node-handle.ts";

export const targetedFaults: readonly Fault[] = [
  {
    ...targetedFault(
      "ballot",
      "a node is killed after it has voted, and then receives the loser's request",
      forgetVote,
    ),
    mostNodes: 3,
  },
  {
    ...targetedFault(
      "last-copy",
      "the leader and a follower are killed after clients received what only these two had stored",
      forgetEntries,
    ),
    mostNodes: 3,
  },
  targetedFault("half-state", "a node is killed after it has acknowledged part of a snapshot", forgetPages),
];

function targetedFault(name: string, aim: string, run: Fault["run"]): Fault {
  return { name, lane: "processes", weight: 1, leastNodes: 3, alone: true, aim, run };
}

/**
 * The leader is isolated, another node wins the election with the third node's vote, and is isolated in turn. The voter
 * is killed. After its restart only the first leader can request its vote. If the voter has lost its vote, the same
 * term gets a second leader.
 */
async function forgetVote(arena: Arena): Promise<boolean> {
  const rival = arena.leader();
  if (rival === undefined) return false;
  const healRival = cutOff(arena, rival);
  arena.tell(`${rival.id} is isolated, and the next voter will be killed`);
  const vote = await waitFor(arena, (exchange) => {
    if (exchange.from === rival.id || exchange.to === rival.id || !grantsVote(exchange)) return false;
    // The voter must receive no message from the winner, because it would learn the leader from it.
    named(arena, exchange.to)?.interrupt();
    return true;
  });
  const voter = named(arena, vote?.to);
  const winner = named(arena, vote?.from);
  if (voter !== undefined && winner !== undefined) {
    const healWinner = cutOff(arena, winner);
    await voter.kill();
    healRival();
    await voter.start();
    arena.tell(`${voter.id}, which voted for ${winner.id}, is back, connected only to ${rival.id}`);
    await arena.sleep(arena.random.between(1000, 3000));
    healWinner();
  }
  healRival();
  arena.tell("all nodes are connected again");
  return voter !== undefined;
}

/**
 * One follower is isolated. The other one receives no more messages after it has acknowledged an append. So only two
 * nodes store what the leader then commits. Both are killed, and the follower restarts first. If it has lost the
 * acknowledged entries, it continues with the third node and without them.
 */
async function forgetEntries(arena: Arena): Promise<boolean> {
  const leader = arena.leader();
  if (leader === undefined) return false;
  const [follower, third] = arena.random.shuffle(arena.nodes.filter((node) => node !== leader));
  if (follower === undefined || third === undefined) return false;
  // Clients reach the leader through any process, because one must receive the response to the commit.
  const heal = [cutOff(arena, third, { peersBlocked: true })];
  arena.tell(`${third.id} is isolated, and ${follower.id} will be killed with the last copy`);
  await arena.sleep(arena.random.between(100, 1000));
  const append = await waitFor(arena, (exchange) => {
    if (exchange.from !== leader.id || exchange.to !== follower.id || !acceptsEntries(exchange)) return false;
    heal.push(cutOff(arena, follower, { peersBlocked: true }));
    return true;
  });
  const before = arena.acknowledged();
  const isTold = append !== null && (await until(arena, () => arena.acknowledged() > before, maxAnswerMs));
  // The first response may belong to an earlier commit.
  await arena.sleep(200);
  await Promise.all([leader.kill(), follower.kill()]);
  for (const lift of heal) lift();
  await follower.start();
  arena.tell(`${follower.id} is back, without ${leader.id}`);
  await arena.sleep(arena.random.between(1000, 2500));
  await leader.start();
  arena.tell(`${leader.id} is back too`);
  return isTold;
}

/** The most time until a client receives the response to the commit. */
const maxAnswerMs = 1000;

/**
 * A node needs a snapshot, and is killed after it has acknowledged a page other than the last one. After its restart it
 * must continue with all acknowledged pages, or start again.
 */
async function forgetPages(arena: Arena): Promise<boolean> {
  const leader = arena.leader();
  const victim = arena.random.pick(arena.nodes.filter((node) => node !== leader));
  const enough = arena.acknowledged() + 2 * arena.keptEntries;
  const heal = cutOff(arena, victim);
  arena.tell(`${victim.id} will be killed with part of a snapshot`);
  await until(arena, () => arena.acknowledged() >= enough, maxWaitMs);
  heal();
  let pages = 0;
  const page = await waitFor(arena, ({ path, to }) => {
    pages += Number(path === "snapshot" && to === victim.id);
    if (pages < pagesTaken) return false;
    victim.interrupt();
    return true;
  });
  await victim.kill();
  await victim.start();
  arena.tell(`${victim.id} is back, with ${page === null ? "no part" : "a part"} of a snapshot`);
  return page !== null;
}

/** The page to wait for, of some dozen. */
const pagesTaken = 3;

const maxWaitMs = 8000;

/** The first matching call; null if none comes in time. */
async function waitFor(arena: Arena, isWanted: (exchange: Exchange) => boolean): Promise<Exchange | null> {
  const seen: Exchange[] = [];
  arena.network.onExchange = (exchange) => {
    if (seen.length === 0 && isWanted(exchange)) seen.push(exchange);
  };
  await until(arena, () => seen.length > 0, maxWaitMs);
  arena.network.onExchange = () => {};
  return seen[0] ?? null;
}

function named({ nodes }: Arena, id: string | undefined): NodeHandle | undefined {
  return nodes.find((node) => node.id === id);
}

function grantsVote({ path, answer }: Exchange): boolean {
  return messagesIn(path, answer).some(
    (message) => message.type === "voteReply" && message.granted && !message.preVote,
  );
}

function acceptsEntries({ path, request, answer }: Exchange): boolean {
  const sent = messagesIn(path, request).some((one) => one.type === "appendEntries" && one.entries.length > 0);
  return sent && messagesIn(path, answer).some((reply) => reply.type === "appendReply" && reply.rejection === null);
}

function messagesIn(path: string, frame: Uint8Array): readonly Message[] {
  if (path !== "raft") return [];
  try {
    return decodeFrame(frame).messages;
  } catch {
    // A refusal has another format.
    return [];
  }
}
