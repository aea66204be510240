/** Steps under the rules of Cloudflare's network: clocks that lag, long work, and peers that hang. */

import { clock, drawSkewed } from "../../../../src/tools/emulator/network/rules.ts";
import { clockMarginMsOf, readTiming } from "../../../../src/support/settings/timing.ts";
import { KeyValueNode } from "../../../../src/store/node.ts";
import { KeyValueMachine } from "../../../../src/store/machine/machine.ts";
import { internalPath } from "../../../../src/node/protocol/calls.ts";
import type { Sql } from "../../../../src/support/sql/sql.ts";
import type { StateMachine } from "../../../../src/node/state-machine.ts";
import type { Random } from "../../core/random.ts";
import { Breach, type Promised } from "../breach.ts";
import { isLevel } from "../checks/group.ts";
import type { Sent } from "../client.ts";
import type { Rule } from "../network.ts";
import type { Intent, Reply } from "../record.ts";
import type { SimulatedSystem } from "../simulated-system.ts";
import { atOnce, begin, type Done, type StepKind, txnJson } from "./step-kind.ts";

const other = { kind: "other" } as const;

/** The timing `world`, except that the group becomes quiescent sooner. */
const world = { heartbeatMs: 500, electionMinMs: 2500, electionMaxMs: 5000, idleAfterMs: 5000 };
const callTimeoutMs = 2 * world.electionMaxMs;

function setting(name: string, rest: Pick<StepKind, "adjust" | "prepare">): StepKind {
  return { name, phase: "time", weight: 0, act: () => atOnce, ...rest };
}

function voters(name: string, count: number): StepKind {
  const members = Array.from({ length: count }, (_, at) => ({ id: `n${at + 1}`, role: "voter" }) as const);
  return setting(name, { adjust: (settings) => ({ ...settings, members }) });
}

/** A step that runs to its end before the next one begins. */
function storyStep(name: string, tell: (story: Story) => Promise<void>): StepKind {
  return {
    name,
    phase: "time",
    weight: 0,
    patienceMs: 120_000,
    act: (system, random) =>
      begin(tell(new Story(system, random)).catch((error: unknown) => system.timeline.fail(error))),
  };
}

class Story {
  readonly system: SimulatedSystem;
  readonly random: Random;

  constructor(system: SimulatedSystem, random: Random) {
    this.system = system;
    this.random = random;
  }

  get nowMs(): number {
    return this.system.timeline.nowMs;
  }

  get term(): number {
    return this.system.node(this.system.leader ?? "n1")?.driver.raft.term ?? 0;
  }

  wait(durationMs: number): Promise<void> {
    const { timeline } = this.system;
    return new Promise((resolve) => timeline.after(durationMs, timeline.self, resolve));
  }

  ask(method: string, path: string, sent: Sent = {}, intent: Intent = other): Promise<Reply | null> {
    return this.system.newClient(this.random).ask(intent, method, path, sent);
  }

  put(): Promise<Reply | null> {
    const marker = this.system.mark();
    const sent = { body: marker, headers: { "idempotency-key": marker } };
    return this.ask("PUT", "kv/a?timeout=30s", sent, { kind: "put", key: "a", marker });
  }

  /** Ends all faults, and returns the leader of a group that is awake. */
  async settle(): Promise<string> {
    this.system.heal();
    await this.put();
    await this.wait(world.electionMaxMs);
    await this.put();
    return this.system.leader ?? "n1";
  }

  /** Stops the clock of a node from now on. */
  stand(id: string, durationMs: number): void {
    this.system.deployment.object(id).stands.push({ fromMs: this.nowMs, untilMs: this.nowMs + durationMs });
  }

  cut(id: string, others: readonly string[]): void {
    for (const name of others) {
      this.system.network.cut(`default/${id}`, name, true);
      this.system.network.cut(name, `default/${id}`, true);
    }
  }

  /** Writes for some time. Each write must succeed soon, and the leader must stay. */
  async keepWriting(durationMs: number, pauseMs: number, timeoutMs = 3000): Promise<void> {
    const { term } = this;
    for (const endMs = this.nowMs + durationMs; this.nowMs < endMs; await this.wait(pauseMs)) {
      const sentMs = this.nowMs;
      const reply = await this.system.clientOf(0).ask(other, "PUT", `kv/written?timeout=${timeoutMs}ms`, { body: "x" });
      demand(reply?.status === 200 || reply?.status === 201, "a majority serves", `at ${sentMs}: ${reply?.text}`);
    }
    demand(this.term === term, "a majority serves", `the leader of term ${term} was replaced`);
  }
}

function demand(condition: boolean, promised: Promised, message: string): void {
  if (!condition) throw new Breach(promised, message);
}

/** The clocks of all nodes stand again and again, as in busy objects. Those of the Worker are right. */
function lagAll(system: SimulatedSystem, random: Random): Done {
  const { nowMs } = system.timeline;
  for (const id of system.ids) {
    const { stands } = system.deployment.object(id);
    for (let fromMs = Math.max(nowMs, stands.at(-1)?.untilMs ?? 0); fromMs < nowMs + 10_000;) {
      const untilMs = fromMs + 1 + drawSkewed(clock.busyLagMs.value, () => random.next());
      stands.push({ fromMs, untilMs });
      fromMs = untilMs;
    }
  }
  return atOnce;
}

/** Soon the platform refuses all statements for a while, so that the next steps meet the beginning or the end of that. */
function exceedQuota({ timeline, deployment }: SimulatedSystem, random: Random): Done {
  const set = (isOverQuota: boolean) => (): void => {
    for (const object of deployment.objects.values()) object.isOverQuota = isOverQuota;
  };
  const afterMs = random.below(random.pick([1, 50, 500]));
  timeline.after(afterMs, timeline.self, set(true));
  timeline.after(afterMs + random.pick([5, 50, 300, 2000]), timeline.self, set(false));
  return atOnce;
}

/** A key gets a lifetime while the leader's clock stands. It must be there until that has passed, and go soon after. */
async function outlive(story: Story): Promise<void> {
  const { system, random } = story;
  const leader = await story.settle();
  const client = system.newClient(random);
  await client.ask(other, "GET", "kv/a");
  // The group is awake, quiescent, or out of memory. Other clocks may still stand, and one of them must be right.
  const ends = system.ids.flatMap((id) => system.deployment.object(id).stands.map(({ untilMs }) => untilMs));
  await story.wait(Math.max(random.pick([0, 7000, 7000, 20_000]), ...ends.map((untilMs) => untilMs - story.nowMs)));
  const standMs = random.pick([400, 900, 2000, 4000]);
  const stand = { fromMs: story.nowMs, untilMs: story.nowMs + standMs + 2000 };
  system.deployment.object(leader).stands.push(stand);
  if (random.chance(0.5)) client.isolate.actor.stands.push(stand);
  if (random.chance(0.5)) system.deployment.object(leader).alarmLagMs = standMs / 2;
  // The clock jumps before the commit, or after it.
  system.network.rules.add(({ what, way }) => {
    if (what !== internalPath.propose || way !== "request" || story.nowMs >= stand.untilMs) return null;
    stand.untilMs = story.nowMs + random.pick([25, 1000]);
    return { kind: "arrives", afterMs: 20 };
  });
  await story.wait(standMs);
  const [path, ttlMs, sentMs] = [`kv/${system.mark()}`, random.pick([3000, 8000, 20_000]), story.nowMs];
  const put = await client.ask(other, "PUT", `${path}?ttl=${ttlMs}ms`, { body: "x" });
  system.heal();
  if (put?.status !== 201) return;
  await story.wait(random.below(ttlMs / 3));
  if (random.chance(0.3)) await story.ask("POST", "cluster/transfer", { body: "{}" });
  // A look at the tables changes nothing in the group, and takes no time.
  const hasLeases = (): boolean =>
    system.ids.every((id) => system.deployment.object(id).sql.exec("SELECT 1 FROM kv_leases").toArray().length > 0);
  let wasThere = false;
  for (; !wasThere || hasLeases(); await story.wait(20)) {
    wasThere ||= hasLeases();
    demand(story.nowMs < sentMs + ttlMs + 40_000, "a lease ends, and never early", `${path} is still there`);
  }
  const livedMs = story.nowMs - sentMs;
  demand(livedMs >= ttlMs, "a lease ends, and never early", `${path} has lived for ${livedMs} of ${ttlMs} ms`);
}

/** The leader's clock stands and its alarms are late, while its peers elect another leader. A client then reads at it. */
async function readBehind(story: Story): Promise<void> {
  const { system, random } = story;
  const leader = await story.settle();
  story.stand(leader, random.pick([9000, 14_000, 30_000]));
  system.deployment.object(leader).alarmLagMs = 30_000;
  story.cut(leader, system.others(leader, false));
  while (system.leader === leader) await story.wait(50);
  const marker = system.mark();
  system.newIsolate();
  const writer = system.clientOf(system.deployment.isolates.length - 1);
  story.cut(leader, [writer.isolate.name]);
  await writer.ask({ kind: "put", key: "a", marker }, "PUT", "kv/a", { body: marker });
  await story.wait(1);
  await system.clientOf(0).ask({ kind: "get", key: "a" }, "GET", `kv/a?format=json&node=${leader}&timeout=1s`);
  system.heal();
}

/** The leader keeps its group while its clock stands for longer than any election timeout. */
async function standStill(story: Story): Promise<void> {
  story.stand(await story.settle(), 2 * world.electionMaxMs);
  const { term } = story;
  for (let count = 0; count < 3; count += 1) {
    await story.wait(world.idleAfterMs - world.heartbeatMs);
    await story.put();
  }
  demand(story.term === term, "a majority serves", `the leader of term ${term} was replaced`);
}

/** Reads of many steps, beside a watch and writes. */
async function readLong(story: Story): Promise<void> {
  const { system, random } = story;
  const leader = await story.settle();
  const puts = Array.from({ length: 100 }, (_, at) => ({ put: { key: `long/${at}`, value: "v" } }));
  await story.ask("POST", "txn", { body: txnJson(puts) });
  system.watch(system.newClient(random), "written");
  const get = { prefix: "long/", sort: "mod_revision", limit: 10 };
  const read = (): Promise<unknown> => story.ask("POST", "txn?timeout=30s", { body: txnJson([{ get }]) });
  system.runtime.note("plot", `long reads at ${leader}`);
  await Promise.all([story.keepWriting(2000, 20), ...Array.from({ length: 4 }, read)]);
}

/** Writes wait for an election timeout if the successor hangs. */
function isHandingOver(system: SimulatedSystem): boolean {
  return system.node(system.leader ?? "n1")?.driver.raft.leadership?.transferee !== null;
}

/** As many voters as the group can lose neither respond nor fail. */
async function hang(story: Story, losesCall = false): Promise<void> {
  const { system, random } = story;
  await story.settle();
  // The majority must be whole first: the leader finds a peer that is back when its last call to it times out. The writer must
  // know this leader, because a write without a key can't be repeated after a hanging node has got it.
  const endMs = story.nowMs + callTimeoutMs;
  do {
    demand(story.nowMs < endMs, "a group recovers from faults", "a member that is back has not caught up");
    await system.clientOf(0).ask(other, "PUT", "kv/written?timeout=30s", { body: "x" });
    await story.wait(world.heartbeatMs);
  } while (!isLevel(system) || isHandingOver(system));
  // The leader may have handed over meanwhile.
  const leader = system.leader ?? "n1";
  // A call is replaced once in this time, and the leader's clock says when it is overdue.
  const standsMs = (system.deployment.object(leader).stands.at(-1)?.untilMs ?? 0) - story.nowMs;
  if (losesCall) await story.keepWriting(Math.max(callTimeoutMs, standsMs), 1000);
  const followers = random.shuffle((system.configuration?.voters ?? []).filter((id) => id !== leader));
  for (const id of followers.slice(0, Math.floor(followers.length / 2))) story.cut(id, system.others(id, true));
  if (losesCall) await loseCall(story, leader, followers.at(-1) ?? leader);
  await story.keepWriting(random.pick([12_000, 24_000]), random.pick([100, 1000]), losesCall ? 5000 : 3000);
  if (random.chance(0.5)) system.heal();
}

/** Loses one call of the leader to a follower, while the calls to others begin to hang. */
async function loseCall(story: Story, leader: string, follower: string): Promise<void> {
  await story.wait(story.random.below(4 * world.heartbeatMs));
  const { rules } = story.system.network;
  const lose: Rule = ({ from, to }) => {
    if (from !== `default/${leader}` || to !== `default/${follower}`) return null;
    rules.delete(lose);
    return { kind: "lost", noticedAfterMs: null };
  };
  rules.add(lose);
}

/** One voter more hangs than the group can lose. The last of them returns, so each round of calls has it behind the others. */
async function returnLast(story: Story): Promise<void> {
  const { system } = story;
  const leader = await story.settle();
  const followers = (system.configuration?.voters ?? []).filter((id) => id !== leader);
  const hanging = followers.slice(0, Math.floor(followers.length / 2) + 1);
  for (const id of hanging) story.cut(id, system.others(id, true));
  await story.put();
  system.heal();
  for (const id of hanging.slice(0, -1)) story.cut(id, system.others(id, true));
  const reply = await story.put();
  demand(reply?.status === 200, "a majority serves", `after the return of ${hanging.at(-1)}: ${reply?.text}`);
  system.heal();
}

class NodeWithShortSteps extends KeyValueNode {
  protected override createStateMachine(sql: Sql): StateMachine {
    return new KeyValueMachine(sql, { stepWork: 1, graceMs: clockMarginMsOf(readTiming(this.env)) });
  }
}

export const platformSteps: readonly StepKind[] = [
  setting("on-network", { prepare: ({ timeline }) => void (timeline.rules ??= { stepMs: 1 }) }),
  setting("far", {
    adjust: (settings, random) => ({
      ...settings,
      members: ["n1", "n2", "n3"].map((id) => ({ id, role: "voter" })),
      grown: [],
      timing: world,
      network: { latencyMs: random.between(10, 60), jitterMs: 10, slowShare: 0 },
    }),
  }),
  voters("five-voters", 5),
  voters("seven-voters", 7),
  voters("nine-voters", 9),
  setting("keep-leader", {
    adjust: ({ timing, ...settings }) => {
      const keepLeader = timing.idleAfterMs !== undefined && timing.leaseReads !== true;
      return { ...settings, timing: { ...timing, keepLeader } };
    },
  }),
  setting("world-routing", {
    adjust: (settings) => ({ ...settings, timing: { ...settings.timing, quorumReads: true, repeatWrites: true } }),
  }),
  setting("lease-reads", { adjust: (settings) => ({ ...settings, timing: { ...settings.timing, leaseReads: true } }) }),
  setting("slow-steps", {
    prepare({ timeline, deployment }) {
      timeline.rules = { stepMs: 10 };
      deployment.nodeClass = NodeWithShortSteps;
    },
  }),
  { name: "lag", phase: "time", weight: 0, act: lagAll },
  { name: "quota", phase: "time", weight: 0, act: exceedQuota },
  storyStep("outlive", outlive),
  storyStep("read-behind", readBehind),
  storyStep("stand-still", standStill),
  storyStep("read-long", readLong),
  storyStep("hang", hang),
  storyStep("hang-and-lose", (story) => hang(story, true)),
  storyStep("return-last", returnLast),
];
