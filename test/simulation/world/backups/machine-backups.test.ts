/** Tests the backup plan with the groups of a user's state machine. */

import { expect, test } from "vitest";
import type { Env } from "../../../../src/support/settings/env.ts";
import { exactlyOnce } from "../../../../src/machines/exactly-once/exactly-once.ts";
import type { Sql } from "../../../../src/support/sql/sql.ts";
import type { StateMachine } from "../../../../src/node/state-machine.ts";
import { createApp } from "../../../../src/deployment/app.ts";
import { runObjectBackups } from "../../../../src/deployment/object-backups/schedule.ts";
import { classFindings } from "../../../../src/deployment/health/class-findings.ts";
import { Random } from "../../core/random.ts";
import { seeds } from "../../../harness/extent.ts";
import { decode, ids, inScene, journal, type NodeClass, nodeClassOf, releasedBase, Scene } from "../machines/scene.ts";
import { Bucket, dayMs } from "./backed-up-rooms.ts";

const plain = nodeClassOf(journal);
const wrapped = nodeClassOf((sql) => exactlyOnce(sql, journal(sql)));
const former = nodeClassOf(journal, await releasedBase("524590e7"));

/** It can't start beside a row `poison`. */
function picky(sql: Sql): StateMachine {
  const machine = journal(sql);
  if (sql.exec("SELECT 1 FROM journal WHERE text = 'poison'").toArray().length > 0) throw new Error("poisoned");
  return machine;
}

interface Body {
  readonly status: number;
  readonly saved: { readonly id: string } | null;
  readonly backups: readonly { readonly id: string; readonly reason: string }[];
}

/** A Worker without a store, with the state machine as `BOOK`. */
class Books extends Scene {
  readonly r2: Bucket;
  private readonly id: string;

  constructor(
    nodeClass: NodeClass,
    { seed = 1, bucket = new Bucket(), id = "first", vars = {}, mayDiffer = false } = {},
  ) {
    const own = { RAFT_BACKUPS: bucket.binding, RAFT_BACKUP_PLAN: { classes: ["BOOK"] }, RAFT_OPEN: "loopback" };
    super(seed, nodeClass, { ...own, ...vars }, mayDiffer);
    [this.r2, this.id] = [bucket, id];
  }

  override envOf(from: string): Env {
    const env = super.envOf(from);
    const idFromName = env.RAFT_NODE.idFromName.bind(env.RAFT_NODE);
    env.RAFT_NODE.idFromName = (name) =>
      Object.assign(idFromName(name), name === "deployment" && { toString: () => this.id });
    return env;
  }

  inWorker<Value>(work: (env: Env) => Promise<Value>): Promise<Value> {
    return this.run(({ env: { RAFT_NODE: BOOK, ...vars } }) => work({ ...vars, BOOK } as unknown as Env));
  }

  async write(text: string, ...groups: string[]): Promise<void> {
    for (const group of groups) await this.run((caller) => caller.propose(text, group));
    await this.pass(2000);
  }

  async read(group = "own"): Promise<string> {
    return decode(await this.run((caller) => caller.group(group).query()));
  }

  /** Returns the groups that a trigger has exported. */
  async trigger(): Promise<string[]> {
    this.r2.exported();
    await this.inWorker((env) => runObjectBackups(env));
    await this.pass(2000);
    return this.r2.exported();
  }

  http(path: string, method = "GET"): Promise<Body> {
    return this.inWorker(async (env) => {
      const response = await createApp().fetch(new Request(`http://localhost/v1/objects/${path}`, { method }), env);
      return { ...(await response.json<Body>()), status: response.status };
    });
  }

  restore(query = "name=own"): Promise<Body> {
    return this.http(`BOOK/restore?${query}`, "POST");
  }

  async findings(): Promise<string[]> {
    return (await this.inWorker(classFindings)).map(({ code }) => code);
  }

  async texts(group = "own"): Promise<string[]> {
    await this.read(group);
    return this.rows(this.leader(group)!, "journal", group).map(([, text]) => String(text).slice(0, 9));
  }
}

test.each([
  ["without", plain],
  ["with", wrapped],
])("%s exactlyOnce, a trigger saves the changed groups, and calls no idle one", (_, nodeClass) =>
  inScene(new Books(nodeClass), async (scene) => {
    const books = scene as Books;
    await books.write("first", "a", "b");
    await books.read("read-only");
    expect(await books.trigger()).toEqual(["a", "b"]);
    await books.read("a");
    await books.write("second", "b");
    await books.pass(120_000);
    expect(await books.trigger()).toEqual(["b"]);
    await books.pass(120_000);
    let calls = 0;
    books.network.rules.add(() => {
      calls += 1;
      return null;
    });
    expect(await books.trigger()).toEqual([]);
    await books.pass(dayMs);
    expect([calls, books.r2.calls.length, await books.findings()]).toEqual([0, 0, []]);
    expect(await books.http("BOOK")).toMatchObject({ objects: [{ name: "a" }, { name: "b", state: "present" }] });
    expect(await books.http("BOOK/object?name=b")).toMatchObject({ changed: false, backups: [{}, {}] });
  }),
);

test.each(seeds({ share: 4, all: 200 }))("no acknowledged write stays without a backup (seed %i)", (seed) => {
  const books = new Books(plain, { seed });
  const random = new Random(seed, "faults");
  return inScene(books, async () => {
    await books.write("first", "own");
    if (seed % 4 === 0) books.deploy(former, [random.pick(ids)]);
    const running: Promise<unknown>[] = [];
    for (let step = 0; step < 25; step += 1) {
      const event = random.pick(["write", "write", "write", "trigger", "trigger", "stop", "heal", "crash", "bucket"]);
      if (event === "write") {
        running.push(books.begin(books.caller(), (caller) => caller.propose(`${step}`)).catch(String));
      }
      if (event === "trigger") {
        const trigger = books.begin(books.caller(), ({ env }) =>
          runObjectBackups({ ...env, BOOK: env.RAFT_NODE } as Env),
        );
        running.push(trigger.catch(String));
      }
      if (event === "stop" || event === "heal") books.heal();
      if (event === "stop") books.stop(random.pick([books.leader() ?? "n1", ...ids]));
      if (event === "crash") books.node(random.pick(ids)).crash();
      if (event === "bucket") books.r2.fail(random.pick([/^put .*changed/, /^delete/, /^put/, null, null]));
      await books.pass(random.pick([0, 30, 200, 3000, 40_000]));
    }
    books.heal();
    await books.finish(Promise.all(running));
    // The leader of the last write is lost before the bucket takes its notice, and nothing calls the group again.
    books.r2.fail(/^put .*changed/);
    await books.write("last", "own");
    const [leader, texts] = [books.leader()!, await books.texts()];
    await books.pass(random.pick([0, 60_000]));
    books.stop(leader);
    books.r2.fail(null);
    await books.pass(3_700_000);
    await books.trigger();
    books.heal();
    books.deploy(plain);
    await books.write("lost", "own");
    expect(await books.restore()).toMatchObject({ status: 200 });
    expect(await books.texts()).toEqual(texts);
  });
});

test("a group of 0.9.0 becomes known at its next read", () => {
  const books = new Books(former);
  return inScene(books, async () => {
    await books.write("first", "own");
    await books.pass(60_000);
    expect(await books.findings()).toEqual(["backup_unmatched"]);
    books.deploy(plain);
    await books.read();
    await books.pass(2000);
    expect([await books.trigger(), await books.findings()]).toEqual([["own"], []]);
  });
});

const troubles: Readonly<Record<string, (books: Books) => Promise<unknown>>> = {
  "is well": () => Promise.resolve(),
  "can't start": async (books) => {
    await books.write("poison", "own");
    books.deploy(books.nodeClass);
  },
  "is in dispute": async (books) => {
    for (const id of ids) books.node(id).sql.exec("UPDATE journal SET text = ? WHERE number = 2", id);
    const write = async (): Promise<void> => {
      for (let left = 200; left > 0; left -= 1) await books.write("more", "own");
    };
    await expect(write()).rejects.toMatchObject({ code: "data_disputed" });
  },
  "is full": async (books) => {
    const fill = async (): Promise<void> => {
      for (;;) await books.run((caller) => caller.propose("large".padEnd(50_000)));
    };
    await fill().catch(String);
  },
};

test.each(Object.keys(troubles))("the restore of a group that %s can be repeated and undone", (trouble) => {
  const books = new Books(nodeClassOf(picky), {
    mayDiffer: trouble === "is in dispute",
    vars: { RAFT_STORE: { maxBytes: 4_000_000 } },
  });
  return inScene(books, async () => {
    await books.write("first".padEnd(trouble === "is full" ? 900_000 : 0), "own");
    await books.trigger();
    await books.write("second", "own");
    await troubles[trouble]!(books);
    await books.pass(2000);
    const before = books.rows("n1").length;
    books.r2.fail(/^(?:put|createMultipartUpload) .*before_restore/);
    expect(await books.restore()).toMatchObject({ error: { ambiguous: false } });
    books.r2.fail(null);
    await books.pass(5000);
    for (const id of ids) expect(books.rows(id)).toHaveLength(before);
    const { saved } = await books.restore();
    expect(await books.restore()).toMatchObject({ saved });
    expect(await books.read()).toBe("1");
    expect([await books.trigger(), await books.findings()]).toEqual([["own"], []]);
    books.nodeClass = plain;
    books.deploy(plain);
    await books.restore(`name=own&backup=${saved?.id}`);
    expect(await books.read()).toBe(String(before));
  });
});

test("each write that is acknowledged during a restore is in the backup before it, or follows it", () => {
  const books = new Books(plain);
  return inScene(books, async () => {
    await books.write("first", "own");
    await books.trigger();
    books.r2.fake.delayMs = (method) => (method === "put" ? 20_000 : 0);
    const acknowledged: string[] = [];
    const restored = new AbortController();
    const writing = books.begin(books.caller(), async (caller) => {
      for (let at = 0; !restored.signal.aborted; at += 1) {
        await caller.propose(`${at}`).then(() => acknowledged.push(`${at}`), String);
      }
    });
    const { saved } = await books.restore();
    restored.abort();
    await books.finish(writing);
    const after = await books.texts();
    await books.restore(`name=own&backup=${saved?.id}`);
    expect(acknowledged.length).toBeGreaterThan(3);
    expect([...(await books.texts()), ...after]).toEqual(expect.arrayContaining(acknowledged));
  });
});

test.each(seeds({ share: 4, all: 40 }))(
  "a deploy that cures a group while a restore saves it loses no acknowledged write (seed %i)",
  (seed) => {
    const books = new Books(nodeClassOf(picky), { seed });
    return inScene(books, async () => {
      await books.write("first", "own");
      await books.trigger();
      await troubles["can't start"]!(books);
      books.r2.fake.delayMs = (method, key) => (method === "put" && key.includes("before_restore") ? 20_000 : 0);
      const restoring = books.begin(books.caller(), async ({ env: { RAFT_NODE: BOOK, ...vars } }) => {
        const request = new Request("http://localhost/v1/objects/BOOK/restore?name=own", { method: "POST" });
        return await (await createApp().fetch(request, { ...vars, BOOK })).json<Body>();
      });
      await books.pass(new Random(seed, "deploy").below(20_000));
      books.deploy(plain);
      const paying = books.begin(books.caller(), (caller) =>
        caller.propose("paid").then(
          () => ["paid"],
          () => [],
        ),
      );
      const [{ saved }, acknowledged] = await books.finish(Promise.all([restoring, paying]));
      books.r2.fake.delayMs = () => 0;
      const after = await books.texts();
      if (saved) await books.restore(`name=own&backup=${saved.id}`);
      expect([...(await books.texts()), ...after]).toEqual(expect.arrayContaining(["poison", ...acknowledged]));
    });
  },
);

test("old backups expire, and a deleted group keeps its own", () => {
  const books = new Books(plain, { vars: { RAFT_BACKUP_PLAN: { classes: ["BOOK"], keepDays: 2 } } });
  return inScene(books, async () => {
    for (let day = 0; day < 6; day += 1) {
      await books.pass(dayMs);
      await books.write(`day ${day}`, "own");
      await books.trigger();
    }
    await books.run((caller) => caller.group().$admin.delete());
    expect(await books.http("BOOK/object?name=own")).toMatchObject({ state: "deleted", backups: [{}, {}, {}] });
    expect(await books.restore()).toMatchObject({ status: 200, saved: null });
    expect(await books.read()).toBe("6");
    expect(await books.http("BOOK")).toMatchObject({ objects: [{ state: "present" }] });
  });
});

test("health reports a failed backup, lost keys and a lock", () => {
  const books = new Books(plain);
  return inScene(books, async () => {
    await books.write("first", "own");
    books.r2.fail(/^put .*backups/);
    await expect(books.trigger()).rejects.toThrow("1 object of BOOK");
    expect(await books.findings()).toEqual(["backup_failed"]);
    books.r2.fail(null);
    expect([await books.trigger(), await books.findings()]).toEqual([["own"], []]);
    books.r2.fake.empty(/\/backups\//);
    expect(await books.trigger()).toEqual(["own"]);

    books.r2.fake.empty(/\/names\//);
    expect(await books.restore()).toMatchObject({ status: 200 });
    await books.trigger();
    books.r2.fake.empty(/./);
    await books.pass(700_000);
    await books.read();
    await books.pass(2000);
    expect([await books.trigger(), await books.findings()]).toEqual([["own"], ["backup_failed"]]);
    books.r2.fake.empty(/lost$/);

    books.r2.fake.locks = [{ prefix: "_objects/", ageMs: dayMs }];
    await books.write("second", "own");
    expect([await books.trigger(), await books.findings()]).toEqual([["own"], ["backup_failed"]]);
    expect(await books.trigger()).toEqual([]);
  });
});

test("a new deployment finds the groups of its predecessor, and restores them", async () => {
  const bucket = new Bucket();
  const first = new Books(wrapped, { bucket });
  await inScene(first, async () => {
    await first.write("first", "own");
    await first.trigger();
  });
  const second = new Books(wrapped, { bucket, id: "second" });
  await inScene(second, async () => {
    await second.pass(dayMs);
    expect(await second.findings()).toEqual(["awaits_restore"]);
    expect(await second.http("BOOK")).toMatchObject({ objects: [{ name: "own", state: "absent" }] });
    expect(await second.restore()).toMatchObject({ restored: { other_deployment: true }, saved: null });
    expect([await second.texts(), await second.trigger(), await second.findings()]).toEqual([["first"], ["own"], []]);
  });
});

test.each([{}, { classes: ["RAFT_NODE"] }])("the plan %j covers a state machine that is bound as RAFT_NODE", (plan) => {
  const books = new Books(plain, { vars: { RAFT_BACKUP_PLAN: plan } });
  return inScene(books, async () => {
    await books.write("first", "own");
    await books.run(({ env }) => runObjectBackups(env));
    expect(books.r2.exported()).toEqual(["own"]);
  });
});
