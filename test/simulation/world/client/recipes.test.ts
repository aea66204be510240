/** Runs the longer recipes of the manual with races and faults, in virtual time. */

import { compileFunction } from "node:vm";
import { assert, describe, expect, test } from "vitest";
import { z } from "zod";
import { accountsOf } from "../../../../docs/examples/accounts/accounts.ts";
import { filesOf } from "../../../../docs/examples/files/files.ts";
import { type Job, queueOf } from "../../../../docs/examples/jobs/queue.ts";
import { type RaftClient, RaftAdmin, RaftError } from "../../../../src/client/index.ts";
import { fakeBucket } from "../../../store/backup/fake-bucket.ts";
import { readBlocks } from "../../../harness/examples.ts";
import { extent, seeds } from "../../../harness/extent.ts";
import { inScene, Scene } from "./calls-scene.ts";
import { day, hour, inProject, minute } from "../world.ts";

const someSeeds = seeds({ share: 1, all: 8 });
const sleep = (ms: number) => new Promise((resolve) => void setTimeout(resolve, ms));

/**
 * The client's own retries hide nearly all faults. With this one, a fifth of the calls throw an ambiguous error, half of them
 * after they have taken effect.
 */
function withAmbiguousErrors(raft: RaftClient, { project: { random } }: Scene): RaftClient {
  const fail = (): void => {
    if (random.chance(0.1)) throw new RaftError("timeout", "The outcome is unknown.", { ambiguous: true });
  };
  const unsure = (method: "transaction" | "putJson" | "delete") => {
    const call = raft[method].bind(raft) as (...given: unknown[]) => Promise<unknown>;
    return async (...given: unknown[]) => {
      fail();
      return await call(...given).finally(fail);
    };
  };
  const reads = { list: raft.list.bind(raft), getJson: raft.getJson.bind(raft) };
  return {
    ...reads,
    transaction: unsure("transaction"),
    putJson: unsure("putJson"),
    delete: unsure("delete"),
  } as never;
}

/** Calls again after an error of the store, as the pages advise. */
async function repeated<Result>(call: () => Promise<Result>): Promise<Result> {
  for (;;) {
    try {
      return await call();
    } catch (error) {
      if (!(error instanceof RaftError) || !(error.ambiguous || error.code === "timeout")) throw error;
    }
  }
}

async function contentOf(raft: RaftClient, prefix: string): Promise<Record<string, string>> {
  const { entries } = await raft.list({ prefix, pageSize: 1000 });
  return Object.fromEntries(entries.map((entry) => [entry.key.slice(prefix.length), entry.text()]));
}

describe("the unique lookup", () => {
  test("gives an address to one of six callers, who keeps it in another spelling", () =>
    inScene(async (scene, raft) => {
      const results = await scene.together(6, (own, at) =>
        accountsOf(own).createAccount(`${at}`, { email: "a@x", name: "Ada" }),
      );
      expect(results.toSorted()).toEqual(["created", ...Array.from({ length: 5 }, () => "taken")]);
      const [accounts, id] = [accountsOf(raft), `${results.indexOf("created")}`];
      expect(await accounts.createAccount(id, { email: "a@x", name: "Ada" })).toBe("exists");
      expect(await accounts.changeEmail(id, "A@x")).toBe("changed");
      expect(await accounts.findByEmail("a@X")).toEqual({ id, email: "A@x", name: "Ada" });
    }));

  test("takes the composed and the decomposed form of an address for the same", () =>
    inScene(async (_, raft) => {
      const create = (id: string, form: string) =>
        accountsOf(raft).createAccount(id, { email: "Zoë@x".normalize(form), name: "Ada" });
      expect([await create("1", "NFC"), await create("2", "NFD")]).toEqual(["created", "taken"]);
    }));

  test("has one account for each address after the page's restore", () =>
    inScene(async ({ project }, raft) => {
      const accounts = accountsOf(raft);
      await accounts.createAccount("1", { email: "a@x", name: "Ada" });
      expect(await project.trigger()).toBeNull();
      const { revision } = await raft.list({ limit: 1 });
      await accounts.deleteAccount("1");
      await accounts.createAccount("2", { email: "a@x", name: "Ada" });
      await new RaftAdmin(raft).restore({ into: "default", revision, only: "account", exact: true });
      expect(await contentOf(raft, "account")).toEqual({ "-emails/a@x": "1", "s/1": '{"email":"a@x","name":"Ada"}' });
    }));

  test("lets one of three accounts change to an address, and leaves the others as they were", () =>
    inScene(async (scene, raft) => {
      for (const id of "012") await accountsOf(raft).createAccount(id, { email: `${id}@x`, name: "Ada" });
      const results = await scene.together(3, (own, at) => accountsOf(own).changeEmail(`${at}`, "new@x"));
      expect(results.toSorted()).toEqual(["changed", "taken", "taken"]);
      const owners = results.map((result, at) => [result === "changed" ? "new@x" : `${at}@x`, `${at}`]);
      expect(await contentOf(raft, "account-emails/")).toEqual(Object.fromEntries(owners));
    }));

  test.each(someSeeds)("matches the accounts after each racing creation, change and deletion, with seed %i", (seed) =>
    inScene(async (scene, raft) => {
      const { random } = scene.project;
      const results = new Set<unknown>();
      await scene.together(4, async (own) => {
        const accounts = accountsOf(withAmbiguousErrors(own, scene));
        for (let round = 0; round < extent({ share: 8, all: 30 }); round += 1) {
          const [id, email] = [`${random.below(4)}`, `${random.below(3)}@x`];
          const create = () => accounts.createAccount(id, { email, name: "Ada" });
          const change = () => accounts.changeEmail(id, email);
          const calls = [create, create, change, change, () => accounts.deleteAccount(id)];
          results.add(await repeated<unknown>(calls[random.below(calls.length)]!));
          expect((await repeated(() => accounts.findByEmail(email)))?.email).toBeOneOf([email, undefined]);
          const stored = Object.entries(await repeated(() => contentOf(raft, "account")));
          const expected = stored
            .filter(([key]) => key.startsWith("s/"))
            .map(([key, value]) => `-emails/${(JSON.parse(value) as { email: string }).email},${key.slice(2)}`);
          expect(stored.filter(([key]) => key.startsWith("-emails/")).map(String)).toEqual(expected.toSorted());
        }
      });
      expect([...results]).toEqual(expect.arrayContaining(["created", "changed", "taken", "missing"]));
    }, seed),
  );
});

describe("the job queue", () => {
  const add = (raft: RaftClient, payload: string, delayMs?: number) =>
    repeated(() => raft.transaction((tx) => queueOf(raft).enqueue(tx, payload, delayMs), { idempotencyKey: payload }));
  const failedJobs = async (raft: RaftClient) =>
    Object.values(await contentOf(raft, "jobs/failed/")).map((text): unknown => JSON.parse(text));

  test("waits for the delay, doubles the time between retries, and keeps the job after its fifth failure", () =>
    inScene(async (_, raft) => {
      const timesMs = [Date.now()];
      await add(raft, "mail", minute);
      for (let poll = 0; poll < 60; poll += 1) {
        await queueOf(raft).runJobs(() => {
          timesMs.push(Date.now());
          return Promise.reject(new Error("The server is down."));
        });
        await sleep(4000);
      }
      const waits = timesMs.slice(1).map((ms, at) => 10 * Math.floor((ms - timesMs[at]!) / 10_000));
      expect(waits).toEqual([60, 10, 20, 40, 80]);
      expect(await failedJobs(raft)).toMatchObject([
        { payload: "mail", attempts: 5, error: "Error: The server is down." },
      ]);
      expect(await contentOf(raft, "jobs/due/")).toEqual({});
    }));

  test("runs the jobs of one transaction in the order in which they were added", () =>
    inScene(async (_, raft) => {
      const [queue, payloads, runs] = [queueOf(raft), Array.from("abcdefghijkl"), [] as unknown[]];
      await raft.transaction(async (tx) => {
        for (const payload of payloads) await queue.enqueue(tx, payload);
      });
      await queue.runJobs(({ payload }) => Promise.resolve(void runs.push(payload)));
      expect(runs).toEqual(payloads);
    }));

  test("passes the job of a dead worker on after five minutes, and gives up after five deaths", () =>
    inScene(async (_, raft) => {
      await add(raft, "crash");
      const attempts: number[] = [];
      for (let poll = 0; poll < 12; poll += 1) {
        void queueOf(raft).runJobs((job) => new Promise(() => void attempts.push(job.attempts)));
        await sleep(3 * minute);
        expect(attempts).toEqual([1, 2, 3, 4, 5].slice(0, 1 + Math.floor(poll / 2)));
      }
      expect(await failedJobs(raft)).toMatchObject([{ payload: "crash", attempts: 5 }]);
      expect(await contentOf(raft, "jobs/due/")).toEqual({});
    }));

  test.each(["succeeds", "fails"])("ignores a worker that %s after another one has taken its job", (outcome) =>
    inScene(async (_, raft) => {
      await add(raft, "slow");
      const late = queueOf(raft).runJobs(async () => {
        await sleep(7 * minute);
        if (outcome === "fails") throw new Error("late");
      });
      await sleep(6 * minute);
      const second = queueOf(raft).runJobs(async () => void (await sleep(2 * minute)));
      await sleep(10_000);
      const claimed = await contentOf(raft, "jobs/");
      await late;
      expect(Object.keys(claimed)).toEqual([expect.stringMatching(/^due\/.*\/2$/)]);
      expect(await contentOf(raft, "jobs/")).toEqual(claimed);
      await second;
      expect(await contentOf(raft, "jobs/")).toEqual({});
    }),
  );

  test.each(someSeeds)("with four workers and faults loses no job, and runs no attempt twice, with seed %i", (seed) =>
    inProject({ seed }, async (project) => {
      const scene = new Scene(project);
      const raft = scene.client();
      scene.lostShare = 0.1;
      const payloads = Array.from({ length: extent({ share: 10, all: 30 }) }, (_, at) => `job ${at}`);
      for (const payload of payloads) await add(withAmbiguousErrors(raft, scene), payload);
      const runs: Job[] = [];
      const done: unknown[] = [];
      const handle = async (job: Job): Promise<void> => {
        runs.push(job);
        if (runs.length % 8 === 0) project.object(`default/${project.leader()}`).crash();
        await sleep(500);
        if (project.random.chance(0.2)) throw new Error("Try again.");
        done.push(job.payload);
      };
      const work = () =>
        scene.together(4, (own) => repeated(() => queueOf(withAmbiguousErrors(own, scene)).runJobs(handle)));
      await work();
      while (Object.keys(await contentOf(raft, "jobs/due/")).length > 0) await sleep(5 * minute).then(work);
      const failed = (await failedJobs(raft)) as Job[];
      expect(new Set([...done, ...failed.map(({ payload }) => payload)])).toEqual(new Set(payloads));
      expect(new Set(runs.map(({ id }) => id)).size).toBe(payloads.length);
      expect(new Set(runs.map(({ id, attempts }) => `${id} ${attempts}`)).size).toBe(runs.length);
      expect(runs.length).toBeGreaterThan(payloads.length);
    }),
  );
});

test("the snippet that pads numeric keys gives a collection all of them in order, also negative ones", () =>
  inScene(async (_, raft) => {
    const ids = [-Number.MAX_SAFE_INTEGER, -10, -5, 0, 9, 10, Number.MAX_SAFE_INTEGER];
    for (const id of ids) await raft.putJson(`old-invoices/${id}`, id);
    const { text } = readBlocks("docs/build/collections.md").find((block) => block.text.includes("old-invoices/"))!;
    await (compileFunction(`return (async () => { ${text} })();`, ["raft"]) as (own: RaftClient) => Promise<void>)(
      raft,
    );
    const { entries } = await raft.collection("invoices/", z.number(), { keyType: "number" }).list();
    expect(entries.map(({ key, value }) => [key, value])).toEqual(ids.map((id) => [id, id]));
  }));

describe("large files", () => {
  /** Lists two objects a page, and deletes one by its key. Its objects have their text as `body`. */
  function filesBucket(before?: () => unknown): R2Bucket {
    const bucket = fakeBucket(before);
    return {
      put: (key: string, text: string) => bucket.put(key, text),
      get: async (key: string) => {
        const object = await bucket.get(key);
        return object && { body: await object.text() };
      },
      list: (options: R2ListOptions) => bucket.list({ limit: 2, ...options }),
      delete: (key: string) => bucket.delete([key]),
    } as unknown as R2Bucket;
  }
  const read = async (raft: RaftClient, bucket: R2Bucket, name: string) =>
    await (await filesOf(raft).serveFile(bucket, name, new Headers())).text();
  async function textsIn(bucket: R2Bucket): Promise<unknown[]> {
    const { objects } = await bucket.list({ limit: 1000 });
    return (
      await Promise.all(objects.map(async ({ key }) => String((await bucket.get(key))?.body as unknown)))
    ).toSorted();
  }

  test("a restore to 29 days ago reads its files, and other objects are gone 32 days after their pointers", () =>
    inScene(async (scene, raft) => {
      const { project } = scene;
      const [bucket, files] = [filesBucket(), filesOf(raft)];
      const passDays = async (count: number, { withBackups = false } = {}): Promise<void> => {
        for (let passed = 0; passed < count; passed += 1) {
          const next = sleep(day);
          if (withBackups) assert.isNull(await project.trigger());
          await repeated(() => filesOf(withAmbiguousErrors(raft, scene)).sweepFiles(bucket));
          await next;
        }
      };
      await files.putFile(bucket, "draft", "draft 1");
      await files.putFile(bucket, "draft", "draft 2");
      await expect(files.putFile(bucket, "draft", "refused", { ifAbsent: true })).rejects.toThrow(
        "precondition_failed",
      );
      await files.putFile(bucket, "export", "expired", { ttlMs: minute });
      await files.putFile(bucket, "logo", "logo 1");
      await files.putFile(bucket, "terms", "terms");
      await sleep(2 * hour);
      expect(await project.trigger()).toBeNull();
      const { revision } = await raft.put("good", "");
      await files.putFile(bucket, "logo", "logo 2");
      await raft.delete("files/terms");
      await passDays(29, { withBackups: true });

      await new RaftAdmin(raft).restore({ into: "default", revision, only: "files/", exact: true });
      await raft.deleteMany({ prefix: "retired/files/" });
      expect(await Promise.all(["logo", "terms"].map((name) => read(raft, bucket, name)))).toEqual(["logo 1", "terms"]);
      // No sweep sees this pointer, but a backup does.
      expect(await project.trigger()).toBeNull();
      await raft.delete("files/terms");
      await passDays(30);
      expect(await textsIn(bucket)).toContain("terms");
      await passDays(2);
      expect(await textsIn(bucket)).toEqual(["draft 2", "logo 1"]);
      expect(await contentOf(raft, "retired/")).toEqual({});
    }));

  test.each(someSeeds)("racing writers and a sweep never give a reader a mixed or missing file, with seed %i", (seed) =>
    inScene(async (scene, raft) => {
      const bucket = filesBucket(() => sleep(scene.project.random.below(300)));
      const written = ["first"];
      await repeated(() => filesOf(raft).putFile(bucket, "a", "first"));
      const writers = scene.together(2, async (own, at) => {
        for (let round = 0; round < 12; round += 1) {
          const text = `${at} ${round}`;
          written.push(text);
          await repeated(() => filesOf(withAmbiguousErrors(own, scene)).putFile(bucket, "a", text));
          if (round % 4 === 0) await repeated(() => filesOf(own).sweepFiles(bucket));
        }
      });
      const seen = new Set<string>();
      const state = { isWriting: true };
      void writers.finally(() => (state.isWriting = false));
      while (state.isWriting) seen.add(await repeated(() => read(raft, bucket, "a")));
      expect(written).toEqual(expect.arrayContaining([...seen]));
      expect(seen.size).toBeGreaterThan(3);
    }, seed),
  );
});
