/** What callers in Europe notice when a region is sick or hangs, and whether a healthy group stays calm. */

import { commits } from "../../../../src/tools/emulator/network/rules.ts";
import type { Fault } from "../map-network.ts";
import { atRandom, begin, every, type Figure, quantile, repeat, restMs, served, warm } from "./scenes.ts";
import { type Answer, User } from "../user.ts";
import { inWorld, type World } from "../world.ts";

const intervalMs = 200;
const slowWriteMs = 250;

function strike(world: World, fault: Fault, node = "n1"): void {
  world.network.faults.set(world.placeOf(`default/${node}`), fault);
}

/** Every other run has an `Idempotency-Key`. */
function writeOf(user: User, seed: number, number: number): Promise<Answer> {
  return user.put(`k${number}`, seed % 2 === 0 ? {} : { "idempotency-key": `k${number}` });
}

function failuresIn(answers: readonly Answer[]): number {
  return answers.filter(({ status }) => status >= 300).length;
}

/** The median of the writes from 5 s to 20 s after the fault, and all that fail. */
function sickLeader(name: string, fault: Fault): Figure {
  const play = async (world: World): Promise<readonly Answer[]> => {
    world.timeline.isTracing = false;
    await begin(world);
    const user = await warm(world, "eu");
    strike(world, fault);
    return await every(
      world,
      () => intervalMs,
      100,
      (number) => writeOf(user, world.settings.seed, number),
    );
  };
  return {
    name: `${name}: median write after 5 s, failed writes`,
    unit: "ms",
    // With n3 as leader and n2 as its follower, a write takes 149 ms.
    targets: [179, 0],
    measure: async (conditions) => {
      const runs = await repeat(10 * conditions.scale, (seed) => inWorld({ ...conditions, seed }, play));
      const medians = runs.map((answers) =>
        quantile(
          answers.slice(5000 / intervalMs).map(({ ms }) => ms),
          0.5,
        ),
      );
      const values = [Math.max(...medians), Math.max(...runs.map(failuresIn))];
      const endsMs = runs.map((answers) => (answers.findLastIndex(({ ms }) => ms > slowWriteMs) + 1) * intervalMs);
      const end = `${quantile(endsMs, 0.5)} ms, at worst ${Math.max(...endsMs)} ms`;
      return { values, detail: `the worst run; writes of over ${slowWriteMs} ms end after ${end}` };
    },
  };
}

/** One request, the slowest of five runs. */
function inOutage(name: string, targetMs: number | null, play: (world: World) => Promise<Answer>): Figure {
  return {
    name,
    unit: "ms",
    ...(targetMs !== null && { targets: [targetMs] }),
    measure: async (conditions) => {
      const answers = await repeat(5 * conditions.scale, (seed) => inWorld({ ...conditions, seed }, play));
      const slowest = answers.reduce((one, other) => (other.ms > one.ms ? other : one));
      const values = [failuresIn(answers) > 0 ? Number.POSITIVE_INFINITY : slowest.ms];
      return { values, detail: `${failuresIn(answers)} of ${answers.length} failed`, trace: slowest.lines };
    },
  };
}

/** The elections in an hour with a write and a read a second. */
function calm(
  name: string,
  target: number,
  prepare: (world: World) => void,
  callers: readonly ("eu" | "us")[],
): Figure {
  return {
    name: `${name}: changes of the leader in an hour`,
    unit: "times",
    targets: [target],
    measure: (conditions) =>
      inWorld({ ...conditions, seed: 0 }, async (world) => {
        world.timeline.isTracing = false;
        await begin(world);
        const users = callers.map((place) => new User(world, place));
        const electionsOf = (): number => world.leaders.get("default")?.length ?? 0;
        const before = electionsOf();
        prepare(world);
        const call = (number: number): Promise<Answer> => {
          const user = users[(number >> 1) % users.length] as User;
          return number % 2 === 0 ? user.put() : user.get();
        };
        const answers = await every(world, atRandom(world, 2), 7200 * conditions.scale, call);
        const detail = `${failuresIn(answers)} of ${answers.length} requests failed`;
        return { values: [(electionsOf() - before) / conditions.scale], detail };
      }),
  };
}

/** The measured tails of round trips, and one stall of a commit at the leader. */
function addTails(world: World): void {
  world.network.hasTails = true;
  void world.sleep(60_000).then(() => {
    for (const { object } of world.meters().slice(0, 1)) object.gate.opensAtMs = world.nowMs + commits.stallMs.value;
  });
}

export const faults: readonly Figure[] = [
  sickLeader("the leader's region fails 30% of the calls", "failing"),
  sickLeader("the leader's region adds up to 600 ms", "slow"),
  inOutage("first write of a new group while a region hangs", 10_000, (world) => {
    strike(world, "hanging");
    return new User(world, "eu").put();
  }),
  inOutage("write to a resting group while its leader's region hangs", 10_000, async (world) => {
    await begin(world);
    await world.sleep(restMs);
    strike(world, "hanging");
    return await new User(world, "eu").put();
  }),
  inOutage("second stale read while the nearest node hangs", 150, async (world) => {
    await begin(world);
    const user = await warm(world, "eu");
    strike(world, "hanging");
    served(await user.get("?consistency=stale"));
    return await user.get("?consistency=stale");
  }),
  inOutage("event of a watch whose node hangs", 3000, async (world) => {
    await begin(world);
    const [watch, writer] = [await new User(world, "us").watch(), await warm(world, "eu")];
    strike(world, "hanging", watch.node ?? "");
    void writer.put();
    return await watch.next();
  }),
  inOutage("write a minute after the traffic has moved from the US to Europe", 54, async (world) => {
    served(await new User(world, "us").put());
    const user = new User(world, "eu");
    for (let second = 0; second < 60; second += 1) await Promise.all([user.put(), world.sleep(1000)]);
    return await user.put();
  }),
  calm("real tails and one stall", 1, addTails, ["eu"]),
  calm("callers in Europe and the US", 6, () => {}, ["eu", "us"]),
  calm("5% of all calls fail", 0, (world) => (world.network.failedShare = 0.05), ["eu"]),
];
