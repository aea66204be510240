/** The calls and faults that each class goes through, with what its callers have seen as the result. */

import type { Replica } from "../../../../../src/classes/caller/replicas.ts";
import type { ReplicaOptions } from "../../../../../src/classes/caller/options.ts";
import type * as classes from "./classes.ts";

export interface Stage<Stub> {
  readonly isPlain: boolean;
  /** The name of the object that has the `notes`. */
  readonly recorder: string;
  readonly get: (options?: ReplicaOptions) => Stub;
  /** The stub of an isolate that has made no call yet. */
  readonly elsewhere: () => Stub;
  readonly restart: () => Promise<unknown>;
  readonly loseLeader: () => Promise<unknown>;
  readonly notes: () => Promise<string[]>;
}

type Name = keyof typeof classes;
type StageOf<Of extends Name> = Stage<Replica<InstanceType<ReturnType<(typeof classes)[Of]>>>>;

function story<Of extends Name>(name: Of, tell: (stage: StageOf<Of>) => Promise<unknown>) {
  return { binding: name.replace(/^./, (first) => first.toUpperCase()), tell };
}

/** From clients beside each of the three nodes. */
const upgrades = (): Request[] =>
  [
    { latitude: "50", longitude: "4" },
    { latitude: "40", longitude: "-75" },
    { latitude: "52", longitude: "21" },
  ].map((cf) => new Request("http://site/", { cf, headers: { upgrade: "websocket" } }));

function accepted({ webSocket }: Response): WebSocket {
  webSocket!.accept();
  return webSocket!;
}

const nextMessage = (socket: WebSocket): Promise<string> =>
  new Promise((resolve) => socket.addEventListener("message", ({ data }) => resolve(data as string)));

async function until(holds: () => Promise<boolean>): Promise<void> {
  while (!(await holds())) await scheduler.wait(20);
}

/** Waits until each node gives this state to a new client. */
async function expectState(stage: StageOf<"tags"> | StageOf<"auction">, state: string, json: string): Promise<void> {
  for (const request of stage.isPlain ? [] : upgrades()) {
    await until(async () => {
      const socket = accepted(await stage.elsewhere().connect(request, { topics: ["any"], state }));
      const first = await nextMessage(socket);
      socket.close();
      if (first.includes("failed")) throw new Error(first);
      return first.includes(`"state":${json}`);
    });
  }
}

const distinctNumbers = story("numbering", async ({ get, restart }) => {
  const takeAnew = (): Promise<number> => restart().then(() => get().take());
  return new Set([await get().take(), await takeAnew(), await takeAnew()]).size;
});

/** Returns the refusal that the status shows after a restart, and the outcomes of the next two calls. */
async function unseen({ get, restart }: StageOf<"courier">): Promise<unknown> {
  await until(async () => (await get().$admin.status()).refusal !== undefined);
  const outcomes = [await get().isSent().catch(String), await get().isSent().catch(String)];
  await restart();
  return [(await get().$admin.status()).refusal, ...outcomes];
}

export const stories = {
  loaded: story("auction", async (stage) => {
    const { get, restart } = stage;
    await get().bid(700);
    await restart();
    await get().bid(3);
    await expectState(stage, "highest", "700");
    await restart();
    return [await get({ consistency: "stale" }).highest(), await get().highest()];
  }),
  written: story("meter", async ({ get, restart }) => {
    await get().tick();
    await restart();
    return [await get().look(), await get().tick(), await get().look()];
  }),
  byKey: distinctNumbers,
  byList: distinctNumbers,
  bySelect: distinctNumbers,
  byInsert: distinctNumbers,
  byReturning: distinctNumbers,
  wrapped: story("traced", async ({ get }) => {
    await get().begin();
    await until(async () => (await get().owner()) === null);
    return await get().owner();
  }),
  reset: story("board", async ({ get, restart }) => [
    await get().pin("old"),
    await get().reset(),
    await get().pin("new"),
    await restart().then(() => get().pin("later")),
  ]),
  follower: story("tags", async (stage) => {
    await stage.get().tag("one");
    await expectState(stage, "all", '["one"]');
    await stage.get().tag("two");
    await stage.loseLeader();
    await stage.get().tag("three");
    return await stage.get().stored();
  }),
  restored: story("tags", async ({ get, isPlain }) => {
    await get().tag("kept");
    if (!isPlain) {
      const exported = await get().$admin.export();
      await get().tag("mistake");
      await get().$admin.restore(exported);
    }
    await get().tag("later");
    return await get().stored();
  }),
  retried: story("tags", async ({ get }) => [
    await get().tag("one", true).catch(String),
    await get().tag("one"),
    await get().stored(),
  ]),
  thrown: story("tags", async ({ get }) => [await get().tag("failure", true).catch(String), await get().stored()]),
  limit: story("tags", async ({ get }) => {
    const take = async (): Promise<boolean> => (await get().ticket()) >= (await get().left());
    const outcomes = [];
    for (let round = 0; round < 5; round += 1) {
      outcomes.push(
        ...(await Promise.all(
          [0, 1, 2, 3, 4].map((ms) =>
            scheduler
              .wait(3 * ms)
              .then(take)
              .catch(String),
          ),
        )),
      );
    }
    return outcomes;
  }),
  id: story("tags", async ({ get, loseLeader }) => [
    await get().tagOwnId(),
    await loseLeader().then(() => get().tagOwnId()),
  ]),
  random: story("tags", ({ get }) => get().tagAtRandom()),
  expired: story("trial", async ({ get, restart }) => {
    await get().begin();
    await until(async () => (await get().owner()) === null);
    await restart();
    return await get().texts();
  }),
  handedOver: story("trial", async ({ get, loseLeader }) => {
    const alarm = await get().handOver();
    await loseLeader();
    return [alarm, await get().owner(), await get().texts()];
  }),
  bindings: story("courier", async ({ get, recorder, notes, isPlain }) => {
    if (!isPlain) await get().announce(recorder, true).catch(String);
    await get().announce(recorder, false);
    await until(async () => (await notes()).filter((note) => note.endsWith("false")).length >= 6);
    return await notes();
  }),
  caught: story("courier", async ({ get }) => [await get().rate(), (await get().$admin.status()).refusal]),
  background: story("courier", async ({ get }) => [
    await get().sendInBackground(),
    (await get().$admin.status()).refusal,
  ]),
  alarm: story("courier", (stage) =>
    stage
      .get()
      .sendLater()
      .then(() => unseen(stage)),
  ),
  late: story("courier", ({ get, recorder }) => get().writeAfterAnswer(recorder)),
  requests: story("site", async ({ get }) => {
    const ask = (path: string, init?: RequestInit) =>
      get()
        .fetch(`http://site/${path}`, init)
        .then((response) => response.text(), String);
    const put = { method: "PUT", headers: { from: "bo" }, body: "hello" };
    return [await ask("", put), await ask(""), await ask("missing"), await ask(""), await ask(""), await ask("")];
  }),
  broadcast: story("site", async ({ elsewhere }) => {
    const sockets = [];
    for (const request of upgrades()) sockets.push(accepted(await elsewhere().fetch(request)));
    const heard = Promise.all(sockets.map(nextMessage));
    sockets[1]!.send("to all");
    return await heard;
  }),
  closed: story("site", async ({ get }) => {
    const socket = accepted(await get().fetch(upgrades()[0]!));
    const closed = new Promise((resolve) => socket.addEventListener("close", ({ code }) => resolve(code)));
    return [await get().hit(true).catch(String), await closed];
  }),
  getter: story("site", async ({ get }) => await (Reflect.get(get(), "title") as Promise<string>)),
  unstarted: story("hibernating", ({ get }) => get().fetch("http://site/")),
  slowStart: story("configured", async ({ get, restart }) => [
    await get().order(),
    await restart().then(() => get().order()),
  ]),
};
