/** Tests that a command on which `apply` throws fails alone, and that nodes which disagree about that count as differing. */

import { expect, test, vi } from "vitest";
import { ApiError } from "../../../../src/group/base/errors.ts";
import { exactlyOnce } from "../../../../src/machines/exactly-once/exactly-once.ts";
import type { Sql } from "../../../../src/support/sql/sql.ts";
import type { StateMachine } from "../../../../src/node/state-machine.ts";
import { Random } from "../../core/random.ts";
import { seeds } from "../../../harness/extent.ts";
import { recoveryConfirmation } from "../../../../src/node/protocol/membership.ts";
import {
  type Caller,
  Crashing,
  decode,
  encode,
  ids,
  inScene,
  journal,
  type NodeClass,
  nodeClassOf,
  Scene,
} from "./scene.ts";
import { previous } from "./released.ts";

/** A journal that throws after it has written the row of a command whose text begins with `bad`, or another word. */
function throwing(sql: Sql, word = "bad"): StateMachine {
  const inner = journal(sql);
  const apply: StateMachine["apply"] = (commands) => {
    const results = inner.apply(commands);
    if (commands.some(({ command }) => decode(command).startsWith(word))) throw new RangeError("no such seat");
    return results;
  };
  return { ...inner, apply };
}

function catching(sql: Sql): StateMachine {
  const inner = journal(sql);
  const apply: StateMachine["apply"] = (commands) => {
    try {
      return inner.apply(commands);
    } catch {
      return commands.map(() => encode("failed"));
    }
  };
  return { ...inner, apply };
}

const faulty = nodeClassOf((sql) => exactlyOnce(sql, throwing(sql)));
const mended = nodeClassOf((sql) => exactlyOnce(sql, journal(sql)));
const failed = { code: "command_failed", ambiguous: false, facts: { reason: "RangeError: no such seat" } };

const propose = (scene: Scene, text: string, key?: string): Promise<string> =>
  scene.run(async (caller) => decode(await caller.group().propose(text, { key })));
const texts = (scene: Scene, id: string): string =>
  scene
    .rows(id)
    .map(([, text]) => text)
    .join(" ");
const followers = (scene: Scene): string[] => ids.filter((id) => id !== scene.leader());
const logged = (scene: Scene, event: string): string[] =>
  scene.logs.filter((line) => line.includes(`"event":"${event}"`));

/** Expects these rows on all nodes, after a further command. */
async function expectEverywhere(scene: Scene, rows: string): Promise<void> {
  await scene.pass(5000);
  await propose(scene, "last");
  await scene.pass(5000);
  expect(ids.map((id) => texts(scene, id))).toEqual(ids.map(() => `${rows} last`));
}

test.each([
  ["of raftGroup", faulty],
  ["without the wrapper", nodeClassOf(throwing)],
])("bad commands %s fail alone among many others, and no node restarts", (kind, nodeClass) =>
  inScene(new Scene(1, nodeClass), async (scene) => {
    const caller = scene.caller();
    const send = async (text: string): Promise<string> =>
      kind === "of raftGroup" ? decode(await caller.group().propose(text)) : await caller.propose(text);
    await scene.run(() => send("first"), caller);
    const calls: Promise<unknown>[] = [];
    for (let at = 0; at < 60; at += 1) {
      calls.push(scene.begin(caller, () => send(at % 6 === 3 ? "bad" : `good${at}`)).catch((error: unknown) => error));
      await scene.pass(at % 10 === 0 ? 100 : 3);
    }
    const told = await scene.finish(Promise.all(calls));
    await scene.pass(5000);
    const rows = new Map(scene.rows("n1") as [number, string][]);
    expect(told.map((one) => (one instanceof ApiError ? one : rows.get(Number(one))))).toMatchObject(
      told.map((_, at) => (at % 6 === 3 ? failed : `good${at}`)),
    );
    expect(rows.size).toBe(51);
    for (const id of ids) expect(scene.rows(id)).toEqual(scene.rows("n1"));
    expect(logged(scene, "abort")).toEqual([]);
  }),
);

test("the key of a failed command stays unused, and a single node decides alone", () =>
  inScene(new Scene(1, faulty, { RAFT_MEMBERS: [{ id: "n1" }] }), async (scene) => {
    await expect(propose(scene, "bad", "order")).rejects.toMatchObject(failed);
    expect(await propose(scene, "good", "order")).toBe("1");
  }));

/** No comparison of rows shows a difference of these nodes. */
const unlisted = (create: typeof journal) => nodeClassOf((sql) => exactlyOnce(sql, { ...create(sql), tables: [] }));
const strict = unlisted(throwing);
const crossed = unlisted((sql) => throwing(sql, "other"));
const rebuilt = (scene: Scene): string[] => ids.filter((id) => scene.node(id).node?.driver.replica.divergence);

test.each(seeds({ share: 12, all: 200 }))(
  "a node that disagrees about a throw is rebuilt at once (seed %i)",
  (seed) => {
    const random = new Random(seed, "throws");
    const [usual, odd] = random.shuffle([strict, unlisted(journal)]) as [NodeClass, NodeClass];
    const past = ["nothing", "an upgrade", "a snapshot", "a rollback"][seed % 4];
    const first = past === "an upgrade" ? previous.wrapping(journal) : usual;
    return inScene(new Scene(seed, first, { RAFT_LOG: { keepEntries: 20, maxEntries: 40 } }, true), async (scene) => {
      const [node, isAway] = [random.pick(ids), random.chance(0.4)];
      const send = (text: string) => propose(scene, text).catch((error: unknown) => (error as ApiError).code);
      await propose(scene, "a");
      if (past === "a snapshot") {
        scene.stop(node);
        for (let count = 0; count < 45; count += 1) await propose(scene, "b");
        scene.heal();
      }
      if (past === "a rollback") {
        scene.deploy(
          previous.wrapping((sql) => ({ ...throwing(sql), tables: [] })),
          [node],
        );
      }
      if (past === "a rollback" && (await send("bad")) !== "command_failed") await scene.pass(1000);
      for (const id of random.shuffle(ids)) {
        await scene.pass(5000);
        scene.deploy(usual, [id]);
        await propose(scene, "b");
      }
      await scene.pass(random.pick([5000, 600_000]));
      await propose(scene, "c");
      await scene.pass(5000);
      const before = past === "a rollback" ? rebuilt(scene) : [];

      // It then fails as many commands of one batch as the others do, but not the same.
      const isCrossed = usual === strict && seed % 3 === 0;
      scene.deploy(isCrossed ? crossed : odd, [node]);
      if (isAway) scene.stop(node);
      const both = (caller: Caller) => caller.cluster.proposeAll(caller.target(), ["bad", "other"].map(encode), true);
      await (isCrossed ? scene.run(both).catch(() => {}) : send("bad"));
      await scene.pass(isAway ? 10_000 : 0);
      scene.heal();
      if (isAway) await scene.run((caller) => caller.group().query());
      await scene.pass(5000);
      expect(rebuilt(scene)).toEqual([...new Set([...before, node])].toSorted());
      for (const id of ids) {
        expect(texts(scene, id)).toBe(
          texts(
            scene,
            ids.find((other) => other !== node)!,
          ),
        );
      }
      await scene.pass(600_000);
      expect(ids.map((id) => scene.node(id).node?.driver.raft.quiescent ?? true)).toEqual([true, true, true]);
    });
  },
);

test("the status marks a node that differs again after its rebuild, until that has stopped", () =>
  inScene(new Scene(1, unlisted(journal), {}, true), async (scene) => {
    await propose(scene, "a");
    const [odd = ""] = followers(scene);
    scene.deploy(strict, [odd]);
    const divergence = async (): Promise<unknown> => {
      await scene.pass(10_000);
      const { nodes } = await scene.run((caller) => caller.group().$admin.status());
      return nodes.find(({ id }) => id === odd)?.status?.divergence;
    };
    const rebuiltOnce = { state: "rebuilt", entry: expect.any(Number) as number };
    for (const expected of [rebuiltOnce, { ...rebuiltOnce, recurring: true }]) {
      await propose(scene, "bad");
      expect(await divergence()).toEqual(expected);
    }
    await scene.pass(600_000);
    expect(await divergence()).toEqual(rebuiltOnce);
  }));

test("two nodes that disagree are in dispute, until an operator chooses one", () =>
  inScene(new Scene(1, unlisted(journal), {}, true), async (scene) => {
    await propose(scene, "a");
    const [leader, [odd = "", away = ""]] = [scene.leader()!, followers(scene)];
    scene.deploy(unlisted(throwing), [odd]);
    scene.stop(away);
    await propose(scene, "bad");
    await scene.pass(10_000);
    await expect(propose(scene, "b")).rejects.toMatchObject({ code: "data_disputed" });
    const choosing = scene.run((caller) => caller.group().$admin.chooseNode(leader));
    await expect(choosing).rejects.toThrow(`${away} does not respond`);
    await propose(scene, "b");
    scene.heal();
    await expectEverywhere(scene, "a bad b");
  }));

test.each(seeds({ share: 6, all: 100 }))(
  "commands fail alike through a deploy and its rollback, and no node is rebuilt (seed %i)",
  (seed) => {
    const former = previous.wrapping(throwing);
    return inScene(new Scene(seed, former), async (scene) => {
      const random = new Random(seed, "deploy");
      const rows: string[] = [];
      for (const nodeClass of [faulty, former, faulty]) {
        for (const id of random.shuffle(ids)) {
          scene.deploy(nodeClass, [id]);
          for (let count = 1 + random.below(3); count > 0; count -= 1) {
            await expect(propose(scene, "bad")).rejects.toMatchObject(failed);
            rows.push(`row${await propose(scene, `row${rows.length + 1}`)}`);
          }
          await scene.pass(random.pick([3000, 60_000]));
        }
      }
      await expectEverywhere(scene, rows.join(" "));
      expect(logged(scene, "divergence")).toEqual([]);
    });
  },
);

test("a rolled back node is not rebuilt when a slower one reaches a command that has failed on both", () =>
  inScene(new Scene(1, faulty), async (scene) => {
    const former = previous.wrapping(throwing);
    await propose(scene, "a");
    const [slow = "", quick = ""] = followers(scene);
    scene.deploy(former, [slow]);
    scene.stop(slow);
    await expect(propose(scene, "bad")).rejects.toMatchObject(failed);
    await scene.pass(1000);
    scene.deploy(former, [quick]);
    scene.heal();
    await expectEverywhere(scene, "a");
    expect(logged(scene, "divergence")).toEqual([]);
  }));

test.each([
  ["0.10.0", previous.wrapping(journal)],
  ["this release", mended],
])("a node of %s is rebuilt if it has applied a command that throws on a node of each release", (_, lenient) =>
  inScene(new Scene(1, faulty, {}, true), async (scene) => {
    await propose(scene, "a");
    const [earlier = "", odd = ""] = followers(scene);
    scene.deploy(previous.wrapping(throwing), [earlier]);
    scene.deploy(lenient, [odd]);
    scene.stop(earlier);
    await expect(propose(scene, "bad")).rejects.toMatchObject(failed);
    await scene.pass(1000);
    expect(texts(scene, odd)).toBe("a bad");
    scene.heal();
    await expectEverywhere(scene, "a");
  }),
);

test("a rollback stops the nodes that have not passed a failed command, until the next deploy", () =>
  inScene(new Crashing(1, faulty), async (scene) => {
    // The module of 0.10.0 remembers its stopped nodes by name, also for later tests.
    const group = "rolled-back";
    const add = (text: string) => scene.run((caller) => caller.group(group).propose(text));
    const journals = () => ids.map((id) => scene.rows(id, "journal", group).flat());
    await add("a");
    await expect(add("bad")).rejects.toMatchObject(failed);
    scene.deploy(previous.wrapping(throwing), ids, group);
    await scene.pass(20_000);
    await expect(scene.run((caller) => caller.group(group).query())).rejects.toThrow(ApiError);
    expect(journals()).toEqual(ids.map(() => [1, "a"]));

    scene.deploy(faulty, ids, group);
    await scene.pass(5000);
    await add("b");
    await scene.pass(5000);
    expect(journals()).toEqual(ids.map(() => [1, "a", 2, "b"]));
    expect(logged(scene, "divergence")).toEqual([]);
  }));

test("a verdict of 0.10.0 keeps its command undone on a node that was down, although today's code does not throw", () =>
  inScene(new Scene(1, previous.wrapping(throwing)), async (scene) => {
    await propose(scene, "a");
    scene.stop(followers(scene)[0]!);
    // The peers pass on only their last skips, so the node finds the others in its log.
    for (let count = 0; count < 40; count += 1) await expect(propose(scene, "bad")).rejects.toMatchObject(failed);
    await scene.pass(3000);
    scene.deploy(mended);
    scene.heal();
    await expectEverywhere(scene, "a");
    expect(logged(scene, "divergence")).toEqual([]);
  }));

test("a node that has missed many bad commands needs no snapshot, and its state is the same", () =>
  inScene(new Scene(1, faulty), async (scene) => {
    await propose(scene, "a");
    scene.stop(followers(scene)[0]!);
    for (let count = 0; count < 150; count += 1) await expect(propose(scene, "bad")).rejects.toMatchObject(failed);
    scene.heal();
    await expectEverywhere(scene, "a");
    expect([...logged(scene, "snapshot"), ...logged(scene, "divergence")]).toEqual([]);
  }));

test("a recovery passes a bad command that its node has only stored", () =>
  inScene(new Scene(1, faulty), async (scene) => {
    await propose(scene, "a");
    const leader = scene.leader()!;
    for (const id of followers(scene)) scene.stop(id);
    const calls = ["bad", "b"].map((text) => scene.begin(scene.caller(), (one) => one.group("own", 500).propose(text)));
    await scene.finish(Promise.allSettled(calls));
    await scene.run((caller) => caller.group("own", 60_000).$admin.recover(leader, { confirm: recoveryConfirmation }));
    expect(texts(scene, leader)).toBe("a b");
  }));

test("a command whose result was predicted is not undone, even by code without the prediction", () => {
  const predicting = (sql: Sql): StateMachine => ({
    ...throwing(sql),
    predictResult: ({ command }) => (decode(command) === "bad" ? encode("2") : null),
  });
  return inScene(new Crashing(1, nodeClassOf(predicting)), async (scene) => {
    const send = (text: string): Promise<string> => scene.run((caller) => caller.propose(text));
    await send("a");
    await expect(send("bad, and not predicted")).rejects.toMatchObject(failed);
    expect(await send("bad")).toBe("2");
    await scene.pass(20_000);
    await expect(scene.run((caller) => caller.group().query())).rejects.toThrow("apply() throws at entry");
    scene.deploy(nodeClassOf(throwing));
    await expect(scene.run((caller) => caller.group().query())).rejects.toThrow("apply() throws at entry");
    scene.deploy(nodeClassOf(journal));
    await scene.pass(60_000);
    await send("c");
    expect(texts(scene, scene.leader()!)).toMatch(/^a bad /);
  });
});

test("an error of the disk is no result, and shows as a pause at its entry if it returns", () =>
  inScene(
    new Crashing(
      1,
      nodeClassOf((sql) => exactlyOnce(sql, catching(sql))),
    ),
    async (scene) => {
      await propose(scene, "a");
      await scene.pass(5000);
      const [broken = ""] = followers(scene);
      scene.node(broken).onStatement = (text) => {
        if (text.startsWith("INSERT INTO journal")) throw new Error("disk I/O error: SQLITE_IOERR");
      };
      for (let count = 0; count < 20 && scene.node(broken).node?.isPaused !== true; count += 1) {
        await propose(scene, "b");
      }
      const { nodes } = await scene.run((caller) => caller.group().$admin.status());
      const { paused, failed: entry, divergence } = nodes.find(({ id }) => id === broken)!.status!;
      expect(paused).toMatchObject({ reason: expect.stringContaining("SQLITE_IOERR") as string, entry: entry?.index });
      expect([texts(scene, broken), divergence]).toEqual(["a", undefined]);
    },
  ));

test.each([
  "database or disk is full: SQLITE_FULL",
  "disk I/O error: SQLITE_IOERR",
  "out of memory: SQLITE_NOMEM",
  "Exceeded allowed rows written in Durable Objects free tier.",
  "Durable Object's isolate exceeded its memory limit and was reset.",
  "Durable Object reset because its code was updated.",
])("an exception that quotes a user's text is a result: %s", (quoted) => {
  const quoting = (sql: Sql): StateMachine => {
    const inner = journal(sql);
    sql.exec(`CREATE TRIGGER IF NOT EXISTS known BEFORE INSERT ON journal WHEN NEW.text GLOB 'sql *'
      BEGIN SELECT RAISE(ABORT, NEW.text); END`);
    const apply: StateMachine["apply"] = (commands) => {
      const text = commands.map(({ command }) => decode(command)).find((one) => one.startsWith("js "));
      if (text !== undefined) throw new Error(`No such payee: ${text}`);
      return inner.apply(commands);
    };
    return { ...inner, apply };
  };
  return inScene(
    new Scene(
      1,
      nodeClassOf((sql) => exactlyOnce(sql, quoting(sql))),
    ),
    async (scene) => {
      await propose(scene, "a");
      const facts = { reason: expect.stringContaining(quoted) as string };
      for (const way of ["js", "sql"]) {
        await expect(propose(scene, `${way} ${quoted}`)).rejects.toMatchObject({ code: "command_failed", facts });
      }
      await expectEverywhere(scene, "a");
      expect(logged(scene, "abort")).toEqual([]);
    },
  );
});

test("members are replaced while bad commands arrive", () =>
  inScene(new Scene(1, faulty), async (scene) => {
    await propose(scene, "a");
    const replacing = scene.begin(scene.caller(), (caller) =>
      caller.group("own", 60_000).$admin.replaceNode("n3", { id: "n4" }),
    );
    for (let count = 0; count < 40; count += 1) await expect(propose(scene, "bad")).rejects.toMatchObject(failed);
    await scene.finish(replacing);
    await propose(scene, "b");
    await scene.pass(5000);
    expect(["n1", "n2", "n4"].map((id) => texts(scene, id))).toEqual(["a b", "a b", "a b"]);
  }));

test.each(seeds({ share: 4, all: 100 }))(
  "under drawn faults, no acknowledged command is lost and no failed one takes effect (seed %i)",
  (seed) =>
    inScene(new Scene(seed, faulty, { RAFT_LOG: { keepEntries: 16, maxEntries: 32 } }), async (scene) => {
      const random = new Random(seed, "story");
      const calls: Promise<readonly [string, unknown]>[] = [];
      for (let step = 0; step < 40; step += 1) {
        const text = `${random.chance(0.4) ? "bad" : "good"}${step}`;
        const call = scene.begin(scene.caller(), (caller) => caller.group().propose(text));
        calls.push(call.then(decode, (error: unknown) => error).then((told) => [text, told]));
        await scene.pass(random.pick([0, 20, 45, 70, 100, 130, 2000]));
        const id = random.chance(0.5) ? (scene.leader() ?? "n1") : random.pick(ids);
        if (random.chance(0.3)) scene.heal();
        const faults = [() => scene.node(id).crash(), () => scene.stop(id), () => scene.deploy(faulty, [id])];
        if (random.chance(0.3)) random.pick(faults)();
      }
      scene.heal();
      const ledger = await scene.finish(Promise.all(calls));
      await propose(scene, "wake");
      await scene.pass(30_000);
      await propose(scene, "last");
      await scene.pass(30_000);
      const rows = new Map(scene.rows("n1") as [number, string][]);
      for (const id of ids) expect(scene.rows(id)).toEqual(scene.rows("n1"));
      const isWrong = ([text, told]: readonly [string, unknown]): boolean =>
        typeof told === "string"
          ? rows.get(Number(told)) !== text
          : !(told as ApiError).ambiguous && [...rows.values()].includes(text);
      expect(ledger.filter(isWrong)).toEqual([]);
    }),
);

test("the start after a command that throws reads the schema only a few times", () =>
  inScene(new Scene(1, faulty), async (scene) => {
    await propose(scene, "first");
    const exec = vi.spyOn(scene.node(scene.leader()!).sql, "exec");
    for (let at = 0; at < 20; at += 1) await expect(propose(scene, "bad")).rejects.toMatchObject(failed);
    const scans = exec.mock.calls.filter(([text]) => text.includes("sqlite_schema")).length;
    exec.mockRestore();
    expect(Math.floor(scans / 20)).toBe(9);
  }));
