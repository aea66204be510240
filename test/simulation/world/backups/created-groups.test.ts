/** Tests the law that a restore which creates its group loses no acknowledged write, and leaves the group whole. */

import { expect, test } from "vitest";
import { createApp } from "../../../../src/deployment/app.ts";
import { exactlyOnce, raftGroup, replicas, Replicated, replicate } from "../../../../src/index.ts";
import type { Env } from "../../../../src/support/settings/env.ts";
import { loadReplicated, previousRelease } from "../../../releases/nodes.ts";
import { Random } from "../../core/random.ts";
import { isLong } from "../../../harness/extent.ts";
import { Invocation } from "../../system/invocation.ts";
import type { Rule } from "../../system/network.ts";
import { Actor } from "../../system/timeline.ts";
import { decode, ids, journal, nodeClassOf } from "../machines/scene.ts";
import { placesOf } from "../map.ts";
import { hour, inProject, play, type World } from "../world.ts";
import { Rooms } from "./backed-up-rooms.ts";

const previous = await loadReplicated(previousRelease);

const countOf = (sql: SqlStorage): number =>
  sql.exec<{ id: number }>("INSERT INTO payments VALUES (NULL) RETURNING id").one().id;

function accountOf(base: typeof Replicated) {
  return class extends base {
    override onCreate(): void {
      this.sql.exec("CREATE TABLE payments (id INTEGER PRIMARY KEY)");
    }

    pay(): number {
      return countOf(this.sql as SqlStorage);
    }
  };
}

const Account = accountOf(Replicated);
type Account = InstanceType<typeof Account>;

class PlainAccount {
  readonly #sql: SqlStorage;

  constructor(ctx: DurableObjectState) {
    this.#sql = ctx.storage.sql;
    this.#sql.exec("CREATE TABLE IF NOT EXISTS payments (id INTEGER PRIMARY KEY)");
  }

  pay(): number {
    return countOf(this.#sql);
  }
}

const Book = nodeClassOf((sql) => exactlyOnce(sql, journal(sql)));

const bindingOf = (env: Env): DurableObjectNamespace<Account> => Reflect.get(env, "ROOM") as never;
const account = (env: Env, name = "a") => replicas<Account>(bindingOf(env), env).get(name);
const book = (env: Env, name = "a") => raftGroup(bindingOf(env), name, { env });

/** An isolate of the Worker. Its requests end with it. */
class Worker {
  readonly actor: Actor;
  private readonly world: World;
  private readonly env: Env;
  private readonly app = createApp();

  constructor(world: World) {
    this.actor = new Actor(world.nameIsolate(world.settings.layout === undefined ? placesOf("A")[0] : "@weur"));
    [this.world, this.env] = [world, world.envOf(this.actor.name)];
  }

  run<Result>(work: (env: Env) => Promise<Result>): Promise<Result> {
    const { timeline } = this.world;
    return new Promise((resolve) =>
      timeline.after(0, this.actor, () => {
        const result = timeline.request.run(new Invocation(), work, this.env);
        void Promise.allSettled([result]).then(() => timeline.after(0, timeline.self, () => resolve(result)));
      }),
    );
  }

  /** Throws the body of a response that is not a success. */
  post(path: string): Promise<string> {
    return this.run(async (env) => {
      const init = { method: "POST", headers: { authorization: "Bearer root" } };
      const response = await this.app.fetch(new Request(`http://localhost/v1/${path}`, init), env);
      const text = await response.text();
      if (!response.ok || text.includes('"error"')) throw new Error(text);
      return text;
    });
  }
}

/** A kind of group. `a` is missing when its restore begins, and its backup has three payments. */
interface Kind {
  inWorld(seed: number, scene: (world: World) => Promise<void>): Promise<void>;
  /** Returns how many payments the group has with this one. */
  pay(worker: Worker, name?: string): Promise<number>;
  /** The group that makes the backup. */
  readonly source: string;
  lose(worker: Worker): Promise<unknown>;
  readonly restore: string;
  voters(world: World): Promise<readonly string[]>;
}

/** The nodes of a state machine find their binding by their ids, which these namespaces can't parse. */
class Accounts extends Rooms {
  override envOf(from: string): Env {
    const env = super.envOf(from);
    return from.includes("/") ? { ...env, RAFT_NODE: bindingOf(env) } : env;
  }
}

function unlisted(nodeClass: unknown, pay: (env: Env) => Promise<number>, stubOf: typeof account | typeof book): Kind {
  return {
    inWorld: (_, scene) => play(new Accounts(nodeClass, { vars: { API_TOKEN: "root" } }), scene),
    pay: (worker) => worker.run(pay),
    source: "a",
    lose: (worker) =>
      worker.post("objects/ROOM/backups?name=a").then(() => worker.run((env) => stubOf(env).$admin.delete())),
    restore: "objects/ROOM/restore?name=a",
    async voters(world) {
      const { nodes } = await new Worker(world).run((env) => stubOf(env).$admin.status());
      return nodes.flatMap(({ id, role }) => (role === "voter" ? id : []));
    },
  };
}

const ofClass = (nodeClass: unknown): Kind => unlisted(nodeClass, (env) => account(env).pay(), account);

const kinds: Record<string, Kind> = {
  object: ofClass(Account),
  "wrapped object": ofClass(replicate(PlainAccount)),
  "state machine": unlisted(Book, async (env) => Number(decode(await book(env).propose("paid"))), book),
  "group of the store": {
    inWorld: (seed, scene) => inProject({ seed }, scene),
    pay: async (worker, name = "a") =>
      Number((JSON.parse(await worker.post(`groups/${name}/kv/payments/increment`)) as { value: string }).value),
    source: "default",
    lose: (worker) => worker.post("backups"),
    restore: "restore?into=a",
    voters: (world) => world.members("a"),
  },
};

const lost = { kind: "lost", noticedAfterMs: 50 } as const;

/** Returns the rule for the calls of the Worker that restores. */
function drawFault(random: Random, world: World): Rule {
  const missed = ids.filter(() => random.chance(0.5));
  const crash: Rule = ({ to }) => {
    if (random.chance(0.05)) world.objects.get(to)?.crash();
    return null;
  };
  return random.pick<Rule>([
    () => null,
    ({ what, to }) => (what === "/found-group" && missed.some((id) => to === `a/${id}`) ? lost : null),
    () => (random.chance(0.05) ? lost : null),
    crash,
  ]);
}

/** Returns the number of calls to the group that the Worker has made. It ends before the call `lastCall`. */
async function restoreAmongCallers(kind: Kind, seed: number, lastCall: number): Promise<number> {
  let calls = 0;
  await kind.inWorld(seed, async (world) => {
    const [random, operator, restorer] = [new Random(seed, "restore"), new Worker(world), new Worker(world)];
    for (const _ of [1, 2, 3]) await kind.pay(operator, kind.source);
    await world.sleep(2000);
    await kind.lose(operator);

    const [fault, ended] = [drawFault(random, world), Promise.withResolvers<void>()];
    const usual = world.network.deliveryOf.bind(world.network);
    world.network.deliveryOf = (passage) => {
      if (passage.from !== restorer.actor.name || passage.way !== "request") return usual(passage);
      if (passage.to.startsWith("a/") && (calls += 1) >= lastCall) {
        restorer.actor.alive = false;
        ended.resolve();
      }
      return restorer.actor.alive ? ((lastCall < Infinity ? fault(passage) : null) ?? usual(passage)) : lost;
    };

    const counts: number[] = [];
    const state = { isOver: false };
    const pay = (worker: Worker): Promise<boolean> =>
      kind.pay(worker).then(
        (count) => counts.push(count) > 0,
        () => false,
      );
    const callers = [1, 2].map(async () => {
      for (let worker = new Worker(world); !state.isOver; await world.sleep(random.next() * 200)) {
        if (!(await pay(worker)) && random.chance(0.5)) worker = new Worker(world);
      }
    });
    await Promise.race([restorer.post(kind.restore).catch(() => undefined), ended.promise]);
    await world.sleep(3000);
    state.isOver = true;
    await Promise.all(callers);
    if (random.chance(0.5)) await world.deploy();
    await world.sleep(hour);
    // Only a group that refuses calls needs its operator.
    if (!(await pay(new Worker(world)))) await new Worker(world).post(kind.restore);
    counts.push(await kind.pay(new Worker(world)));

    // A payment that the restore has lost leaves its number to a later one.
    expect(counts.filter((count, at) => count <= 3 || counts.indexOf(count) < at)).toEqual([]);
    expect(counts.at(-1)).toBe(Math.max(...counts));
    await world.sleep(2000);
    expect((await kind.voters(world)).toSorted()).toEqual(ids);
  });
  return calls;
}

test.each(Object.entries(kinds))(
  "the restore of a missing %s loses no payment, wherever its Worker ends",
  async (name, kind) => {
    const calls = await restoreAmongCallers(kind, 1, Infinity);
    expect(calls).toBeGreaterThan(10);
    const [random, count] = [new Random(1, name), isLong ? 40 : 3];
    for (let at = 0; at < count; at += 1) {
      // The last stories let a restore with faults reach its end.
      const lastCall = 1 + Math.floor(((at + random.next()) / count) * 1.2 * calls);
      await restoreAmongCallers(kind, at + 2, lastCall).catch((error: unknown) => {
        throw new Error(`seed ${at + 2}, ended at call ${lastCall} of ${calls}`, { cause: error });
      });
    }
  },
  isLong ? 600_000 : undefined,
);

test.each([
  ["a Replicated", Account, accountOf(previous.Replicated)],
  ["a wrapped", replicate(PlainAccount), previous.replicate(PlainAccount)],
])(
  "after a rollback, %s object that a restore has only created refuses calls, and a deploy lets it finish",
  (_, now, before) =>
    play(new Accounts(now, { vars: { API_TOKEN: "root" } }), async (world) => {
      const [kind, operator, restorer] = [ofClass(now), new Worker(world), new Worker(world)];
      const deploy = (nodeClass: unknown): void => {
        for (const object of world.objects.values()) Object.assign(object, { nodeClass });
        world.updateObjects("immediate");
      };
      await kind.pay(operator);
      await world.sleep(2000);
      await kind.lose(operator);
      const usual = world.network.deliveryOf.bind(world.network);
      world.network.deliveryOf = (passage) => {
        if (passage.what === "/found-group" && passage.to.startsWith("a/")) restorer.actor.alive = false;
        return usual(passage);
      };
      void restorer.post(kind.restore);
      await world.sleep(60_000);
      deploy(before);
      await expect(kind.pay(new Worker(world))).rejects.toThrow("restore");
      deploy(now);
      await operator.post(kind.restore);
      expect(await kind.pay(operator)).toBe(2);
      deploy(before);
      expect(await kind.pay(new Worker(world))).toBe(3);
    }),
);

const crowds = [
  ["objects", Account, account, (env: Env, name: string) => account(env, name).pay()],
  ["state machines", Book, book, (env: Env, name: string) => book(env, name).propose("").then(decode)],
] as const;

test.each(crowds)(
  "one request restores many %s at once, deleted or not",
  (_, nodeClass, stubOf, pay) =>
    play(new Accounts(nodeClass), async (world) => {
      const names = Array.from({ length: isLong ? 120 : 8 }, (__, at) => `a${at}`);
      const [worker, bucket] = [new Worker(world), world.r2.binding];
      for (const [at, name] of names.entries()) {
        await worker.run(async (env) => {
          await pay(env, name);
          await stubOf(env, name).$admin.exportTo(bucket, name);
          await (at % 2 === 0 ? stubOf(env, name).$admin.delete() : pay(env, name));
        });
      }
      await world.sleep(60_000);
      const confirm = "the majority is gone for good and committed writes may be lost";
      const options = (nodeClass === Account ? {} : { confirm }) as never;
      const outcomes = await new Worker(world).run((env) =>
        Promise.allSettled(names.map((name) => stubOf(env, name).$admin.restoreFrom(bucket, name, options))),
      );
      expect(outcomes.flatMap((one) => (one.status === "rejected" ? String(one.reason) : []))).toEqual([]);
      for (const name of names) expect(Number(await worker.run<unknown>((env) => pay(env, name)))).toBe(2);
    }),
  isLong ? 600_000 : undefined,
);
