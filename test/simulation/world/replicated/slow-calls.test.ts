/** Tests that the long waits of a wrapped class and the work of Raft do not disturb each other, under the rules of Cloudflare's network. */

import { afterEach, expect, test, vi } from "vitest";
import { replicas } from "../../../../src/classes/caller/replicas.ts";
import { replicate, type Wrapped } from "../../../../src/classes/replicate.ts";
import { LeftCalls } from "../../../../src/classes/sandbox/deferred-call-queue.ts";
import { callers } from "../map.ts";
import { begin } from "../benchmark/scenes.ts";
import { type cartClass, User } from "../user.ts";
import { inWorld, play, World } from "../world.ts";

const pause = (ms: number): Promise<void> => new Promise((resolve) => void setTimeout(resolve, ms));

/** Takes 30 s, and one of the six calls of its caller. */
class SlowService {
  static world: World;

  ask(): Promise<void> {
    return SlowService.world.timeline.current.network!.invocation.call(() => pause(30_000));
  }
}

class Agent {
  readonly #storage: DurableObjectStorage;
  readonly #env: { readonly SERVICE: SlowService };

  constructor({ storage }: DurableObjectState, env: { readonly SERVICE: SlowService }) {
    [this.#storage, this.#env] = [storage, env];
  }

  add(id: number): void {
    this.#storage.kv.put("last", id);
  }

  async ask(id: number): Promise<number> {
    this.add(id);
    await (id % 2 === 0 ? fetch("http://service.invalid/") : this.#env.SERVICE.ask());
    this.add(-id);
    return id;
  }

  /** Responds to a GET with a byte every five seconds, for five minutes. */
  fetch({ method }: Request): Response {
    if (method === "PUT") {
      this.add(0);
      return new Response();
    }
    let seconds = 0;
    const pull = async (controller: ReadableStreamDefaultController): Promise<void> => {
      await pause(5000);
      this.add((seconds += 5));
      controller.enqueue(Uint8Array.of(46));
      if (seconds === 300) controller.close();
    };
    return new Response(new ReadableStream({ pull }));
  }
}

class AgentWorld extends World {
  readonly queueReports: string[] = [];

  constructor(map: "A" | "B") {
    const nodeClass = replicate(Agent) as unknown as typeof cartClass;
    const SERVICE = new SlowService();
    const vars = { SERVICE };
    super({ seed: 1, map, commitMs: 21, keepLeader: true, nodeClass, vars });
    SlowService.world = this;
    // All requests come from Europe. The world puts the real class back when it closes.
    Reflect.set(
      globalThis,
      "Request",
      new Proxy(Request, {
        construct: (real, args) => Object.assign(Reflect.construct(real, args) as object, { cf: callers.eu }),
      }),
    );
    vi.stubGlobal("fetch", () => SERVICE.ask().then(() => new Response()));
  }

  get elections(): number {
    return this.leaders.get("cart")?.length ?? 0;
  }

  agent() {
    const env = this.envOf(this.nameIsolate("eu"));
    return replicas(env.RAFT_NODE as unknown as DurableObjectNamespace<Wrapped<Agent>>, env).get("cart");
  }

  protected override note(line: string): void {
    if (line.includes("calls_queued")) this.queueReports.push(line);
    super.note(line);
  }
}

afterEach(() => void vi.unstubAllGlobals().restoreAllMocks());

const twenty = Array.from({ length: 20 }, (_, id) => id);

function askTwenty(hasHangingFollower = false) {
  return play(new AgentWorld("A"), async (world) => {
    await begin(world);
    const [before, user] = [world.elections, new User(world, "eu")];
    const asked = Promise.all(twenty.map((id) => world.agent().ask(id).catch(String)));
    let slowestMs = 0;
    for (let at = 0; at < 40; at += 1) {
      await world.sleep(5000);
      if (hasHangingFollower && at === 2) world.network.faults.set(world.regions.get("n3")!, "hanging");
      const { nowMs } = world;
      slowestMs = Math.max(slowestMs, (await user.add(at)).status === 200 ? world.nowMs - nowMs : Infinity);
    }
    return { results: await asked, elections: world.elections - before, slowestMs, reports: world.queueReports };
  });
}

test.each([false, true])(
  "twenty calls of 30 s cause no election and delay no write (a follower hangs: %s)",
  async (hangs) => {
    const { results, elections, slowestMs, reports } = await askTwenty(hangs);
    expect([results, elections]).toEqual([twenty, 0]);
    expect(slowestMs).toBeLessThan(500);
    expect(reports[0]).toContain("3 of its calls at once");
    expect(reports.length).toBeLessThan(5);
  },
);

test("the same calls depose their leader if they take no slots", async () => {
  vi.spyOn(LeftCalls.prototype, "call").mockImplementation((work) => work());
  expect((await askTwenty()).elections).toBeGreaterThan(0);
});

test("a stream of five minutes outlasts a shift of the traffic, and the leader moves afterwards", async () => {
  const shift = (withStream: boolean) =>
    play(new AgentWorld("B"), async (world) => {
      await begin(world);
      const [before, startMs, agent] = [world.elections, world.nowMs, world.agent()];
      const write = () => agent.fetch("http://agent/", { method: "PUT" });
      const text = withStream ? (await world.agent().fetch("http://agent/")).text().catch(String) : "";
      for (let at = 0; world.elections === before && at < 200; at += 1) {
        await Promise.all([write(), world.sleep(2000)]);
      }
      return { movedAfterMs: world.elections === before ? NaN : world.nowMs - startMs, text: await text };
    });
  expect((await shift(false)).movedAfterMs).toBeLessThan(280_000);
  const { movedAfterMs, text } = await shift(true);
  expect(text).toBe(".".repeat(60));
  expect(movedAfterMs).toBeGreaterThan(300_000);
});

test("the probe of a follower finds the six calls that its events share, and that of the leader spares its heartbeats", () =>
  inWorld({ seed: 1, map: "A", commitMs: 21, keepLeader: true }, async (world) => {
    const admin = await begin(world);
    const probe = async (id: string): Promise<unknown> =>
      JSON.parse((await admin.ask("POST", `cluster/members/${id}/probe`)).text);
    expect([await probe("n1"), await probe("n3")]).toMatchObject([
      { object_calls_at_once: null },
      { object_calls_at_once: 6 },
    ]);
  }));
