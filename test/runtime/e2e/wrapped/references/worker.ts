/** Tells stories of references to plain and wrapped objects, and fails the nodes of the wrapped ones. */

// The stubs are `Loose`.
// oxlint-disable typescript/no-unsafe-assignment, typescript/no-unsafe-call, typescript/no-unsafe-member-access, typescript/no-unsafe-return, typescript/no-unsafe-argument

import { networkOver } from "../../../../../src/tools/emulator/node-network.ts";
import { movable, replicas, replicate } from "../../../../../src/index.ts";
import { NodeObject } from "../../../../../src/node/node-object.ts";
import { type Place, places, putAt, takeFrom } from "../../../../harness/places.ts";
import type { Loose } from "../twins/desk.ts";
import { Ledger, Session } from "./ledger.ts";

export class Plain extends Ledger {}
export class Wrapped extends replicate(Ledger) {}
export class Moved extends replicate(Ledger) {}
export class Movable extends movable(Ledger, { to: "moved" }) {}

interface Scene {
  readonly stub: Loose;
  readonly kind: string;
  readonly name: string;
  readonly env: Loose;
}

/** The nodes that fail each request. A request with the header `x-stop` resets them too. */
const down = new Set<string>();
const nodeFetch = Reflect.get(NodeObject.prototype, "fetch");
Reflect.set(NodeObject.prototype, "fetch", async function (this: { ctx: DurableObjectState }, request: Request) {
  if (request.headers.has("x-stop")) this.ctx.abort("stopped");
  if (down.has(this.ctx.id.name ?? "")) throw new Error("Network connection lost.");
  return await nodeFetch.call(this, request);
});

/** `cut` keeps the leader from its followers. `stop` then ends it for good, and lets the followers go on. */
async function faultsOf({ stub, env }: Scene): Promise<{ cut(): void; stop(): Promise<void> }> {
  await stub.entries();
  const { group, leader } = await stub.$admin.status();
  const followers = ["n1", "n2", "n3"].filter((id) => id !== leader).map((id) => `${group}/${id}`);
  return {
    cut: () => void followers.map((name) => down.add(name)),
    stop: async () => {
      down.add(`${group}/${leader}`);
      const stopped = env.wrapped.getByName(`${group}/${leader}`).fetch("http://node/", { headers: { "x-stop": "1" } });
      await stopped.catch(() => undefined);
      for (const name of followers) down.delete(name);
    },
  };
}

const outcomeOf = (call: Promise<unknown>): Promise<unknown> =>
  call.catch((error: unknown) => ("interrupted" in (error as Error) ? "interrupted" : String(error)));

async function afterDisposal(stub: Loose): Promise<unknown> {
  while (!((await stub.entries()) as unknown[]).includes("disposed")) await scheduler.wait(10);
  return await stub.entries();
}

const paths = (Object.keys(places) as Place[]).map((place) => [place]);
/** The platform refuses an object without a prototype. */
const carried = paths.filter(([place]) => place !== "fieldWithoutPrototype");

const stories: Record<string, (scene: Scene) => Promise<unknown>> = {
  async callbacks({ stub }) {
    const failing = (): never => {
      throw new RangeError("refused");
    };
    return [await stub.report([1, 2], (n: number) => n * 2), await stub.report([3], failing).catch(String)];
  },
  async argumentsAnywhere({ stub }) {
    const results = [];
    for (const path of carried) results.push(await stub.report(path, putAt(String, path), path));
    return results;
  },
  async resultsAnywhere({ stub }) {
    const results = [];
    for (const path of carried) results.push(await (takeFrom(await stub.adder(path), path) as Loose)(path));
    return results;
  },
  async unawaitedCallbacks({ stub }) {
    const heard: unknown[] = [];
    await stub.announce(20, (count: number) => void heard.push(count));
    while (heard.length < 20) await scheduler.wait(10);
    return heard;
  },
  async callbacksThatCall({ stub }) {
    const { promise: all, resolve } = Promise.withResolvers<void>();
    let waiting = 0;
    const callback = async (): Promise<unknown> => {
      if ((waiting += 1) === 12) resolve();
      await all;
      return (await stub.entries()).length;
    };
    return await Promise.all(Array.from({ length: 12 }, (_, at) => stub.report([at], callback)));
  },
  async lentTarget({ stub }) {
    const entries: unknown[] = [];
    const used = await stub.useSession(new Session({ add: (entry) => entries.push(entry) }));
    return [used, await stub.offerSession(({ add }: Loose) => add("back")), await stub.entries()];
  },
  async returnedTarget({ stub }) {
    const session = await stub.session();
    return [
      await session.add(1),
      await session.child().add(2),
      await session.report(3, String),
      await stub.session().add(4),
      await session.fail().catch(String),
      await session.missing().catch(String),
    ];
  },
  async order({ stub }) {
    const calls = [stub.block(), stub.report([1], String), stub.add(2), stub.report([3], String), stub.add(4)];
    await Promise.all(calls);
    const session = await stub.session();
    await Promise.all([session.add(5), session.report(6, String), session.add(7)]);
    return await stub.entries();
  },
  async disposal({ stub }) {
    const session = await stub.session();
    const copy = session.dup();
    session[Symbol.dispose]();
    const [refused, pending] = [await session.add(0).catch(String), copy.addLater(1)];
    copy[Symbol.dispose]();
    return [refused, await pending, await afterDisposal(stub)];
  },
  async useAfterCall({ stub }) {
    await stub.keep(String);
    return await stub.useKept().catch(String);
  },
  async objectAsCaller({ stub, kind, name, env }) {
    const binding = kind === "plain" ? kind : "wrapped";
    const results = [await stub.consult(binding, `${name} of ${kind}`), await stub.entries()];
    await stub.reset().catch(() => undefined);
    const other = (binding === "plain" ? env.plain : replicas(env.wrapped)).getByName(`${name} of ${kind}`);
    return [results, await afterDisposal(other)];
  },

  async leave({ stub }) {
    return await (await stub.session()).add(1);
  },
  left: ({ stub }) => afterDisposal(stub),
  async idle({ stub }) {
    const session = await stub.session();
    await scheduler.wait(5000);
    return await session.add(1);
  },
  async restore({ stub }) {
    const session = await stub.session();
    await session.add(1);
    await stub.$admin.restore(await stub.$admin.export());
    return [await outcomeOf(session.add(2)), await stub.entries()];
  },
  async lostBeforeCallback(scene) {
    const [{ stub }, faults, heard] = [scene, await faultsOf(scene), [] as unknown[]];
    const outcome = await outcomeOf(
      stub.report([1, 2], (entry: number) => {
        heard.push(entry);
        faults.cut();
        void scheduler.wait(300).then(() => faults.stop());
      }),
    );
    return { outcome, heard, kept: await stub.entries() };
  },
  async lostDuringStream(scene) {
    const [{ stub }, faults, heard] = [scene, await faultsOf(scene), [] as unknown[]];
    const outcome = await outcomeOf(
      stub.reportAsBytes([1, 2], async (stream: ReadableStream<Uint8Array>) => {
        for await (const chunk of stream) {
          if (heard.push(...chunk) > 1) continue;
          faults.cut();
          void scheduler.wait(1200).then(() => faults.stop());
        }
      }),
    );
    return { outcome, heard, kept: await stub.entries() };
  },
  async lostDuringCallback(scene) {
    const [{ stub }, faults, heard] = [scene, await faultsOf(scene), [] as unknown[]];
    const outcome = await outcomeOf(
      stub.report([1, 2], (entry: number) => faults.stop().then(() => heard.push(entry))),
    );
    return { outcome, heard, kept: await stub.entries() };
  },
  async lostWithReference(scene) {
    const [{ stub }, faults, session] = [scene, await faultsOf(scene), await scene.stub.session()];
    const heard = [await session.add(1)];
    faults.cut();
    const pending = outcomeOf(session.add(2));
    await scheduler.wait(300);
    await faults.stop();
    const [outcome, later] = [await pending, await outcomeOf(session.add(3))];
    return { outcome, later, heard, kept: await stub.entries(), renewed: await stub.session().add(4) };
  },
  async move({ env, name }) {
    const session = await env.movable.getByName(name).session();
    await session.add(1);
    const moving: Loose = replicas(env.moved).movingFrom(env.movable).getByName(name);
    await moving.add(2);
    const hasAdded = await session.add(3).then(
      () => true,
      () => false,
    );
    return { hasAdded, kept: await moving.entries() };
  },
};

function stubOf(env: Loose, kind: string, name: string): Loose {
  const options = { timeoutMs: 40_000 };
  if (kind === "plain") return env.plain.getByName(name);
  if (kind === "forwarded") return env.movable.getByName(name);
  if (kind !== "emulated") return replicas(env.wrapped).getByName(name, options);
  const network = networkOver(env.wrapped, (call) => scheduler.wait(1).then(() => call.send()));
  return replicas(Object.assign(network, { idFromName: (text: string) => env.wrapped.idFromName(text) }) as Loose).get(
    name,
    options,
  );
}

// oxlint-disable-next-line import/no-default-export
export default {
  async fetch(request: Request, env: Loose): Promise<Response> {
    const { kind, story, name } = await request.json<{ kind: string; story: string; name: string }>();
    if (kind === "forwarded") await replicas(env.moved).movingFrom(env.movable).getByName(name).entries();
    const told = stories[story]!({ stub: stubOf(env, kind, name), kind, name, env });
    return Response.json(await told.catch((error: unknown) => ({ threw: String(error) })));
  },
};
