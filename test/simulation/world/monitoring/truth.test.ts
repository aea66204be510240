/** The law of health: it is `ok` exactly when all is well, for each kind of group, over drawn faults and cures. */

import { expect, test, vi } from "vitest";
import type { GroupState } from "../../../../src/client/index.ts";
import { replicas } from "../../../../src/index.ts";
import { Random } from "../../core/random.ts";
import { isLong } from "../../../harness/extent.ts";
import { hour, minute, play } from "../world.ts";
import { Books, type Kind, registry } from "./books.ts";

const ids = ["n1", "n2", "n3"];
const vars = {
  RAFT_EFFECT_HOSTS: ["pay.invalid"],
  RAFT_LOG: { keepEntries: 10, maxEntries: 20 },
  RAFT_REPAIR: undefined,
};

class Story extends Books {
  /** The status with which the receiver of effects responds. */
  receiver = 200;

  nameOf(book: string): string {
    return this.kind === "store" ? book : `BOOK/${book}`;
  }

  pathOf(book: string): string {
    return `/v1/groups/${encodeURIComponent(this.nameOf(book))}/cluster`;
  }

  async status(book: string): Promise<GroupState> {
    return JSON.parse((await this.get(this.pathOf(book))).text) as GroupState;
  }

  async change(book: string, body: object): Promise<void> {
    const { status, text } = await this.post(`${this.pathOf(book)}/members?force=true`, body);
    if (status !== 200) throw new Error(text);
  }

  followers(book: string): string[] {
    return ids.filter((id) => id !== this.leader(book));
  }
}

interface Fault {
  readonly code: string;
  readonly kinds?: readonly Kind[];
  /** After how long health must name it. */
  readonly showsMs?: number;
  /** Returns the cure, which makes no call of the application unless it needs one. */
  begin(story: Story, book: string): Promise<() => unknown>;
}

const failingWork = (work: string): Fault => ({
  code: "work_failing",
  kinds: ["object"],
  showsMs: 5 * minute + 10_000,
  async begin(story, book) {
    story.receiver = 503;
    story.release("failing work");
    expect(await story.place(book, work)).toBe(true);
    await story.sleep(4 * minute);
    expect(await story.findings()).toEqual([]);
    return async () => {
      story.receiver = 200;
      story.release("sound");
      // The next attempt is the cure.
      await story.sleep(hour);
    };
  },
});

const faults: Readonly<Record<string, Fault>> = {
  "two nodes are down": {
    code: "no_majority",
    async begin(story, book) {
      story.stop(...ids.toSpliced(Math.floor(3 * story.random.next()), 1).map((id) => `${book}/${id}`));
      expect(await story.place(book)).toBe(false);
      return () => story.heal();
    },
  },
  "a busy group misses a node": {
    code: "node_down",
    async begin(story, book) {
      story.stop(`${book}/${story.followers(book)[0]}`);
      for (let calls = 0; calls < 8; calls += 1) await story.place(book).then(() => story.sleep(10_000));
      // The leader's next instance does not know for how long the node has been silent.
      await story.sleep(story.random.next() * 5 * minute);
      await story.place(book);
      return () => story.heal();
    },
  },
  "a migration throws": {
    code: "start_failed",
    kinds: ["object", "machine"],
    async begin(story, book) {
      story.release("failing migration");
      expect(await story.place(book)).toBe(false);
      return () => story.release("sound");
    },
  },
  "one voter is left": {
    code: "one_voter",
    async begin(story, book) {
      await story.place(book);
      const others = story.followers(book);
      await story.change(book, { changes: others.map((id) => ({ demote: id })) });
      return () => story.change(book, { changes: others.map((id) => ({ promote: id })) });
    },
  },
  "a follower has no space for a snapshot": {
    code: "node_lags",
    async begin(story, book) {
      for (let calls = 0; calls < 12; calls += 1) await story.place(book, "x".repeat(50_000));
      const away = story.object(`${book}/${story.followers(book)[0]}`);
      story.stop(away.name);
      for (let calls = 0; calls < 50; calls += 1) await story.place(book, "x".repeat(away.sql.databaseSize / 40));
      // A node deletes its state to make room, so the snapshot alone must be too large for it.
      away.resize(Math.ceil(away.sql.databaseSize / 0.6));
      story.heal();
      expect(await story.place(book)).toBe(true);
      return async () => {
        away.resize(null);
        await story.place(book, "clear");
      };
    },
  },
  "a scheduled method throws": failingWork("schedule"),
  "the alarm throws": failingWork("alarm"),
  "the receiver of an effect is down": failingWork("effect"),
};

const seeds = isLong ? [1, 2, 3, 4, 5, 6] : [1];
const cases = (["store", "object", "machine"] as const).flatMap((kind) => seeds.map((seed) => ({ kind, seed })));

test.for(cases)("health is ok exactly when all is well: $kind, seed $seed", ({ kind, seed }) =>
  play(new Story(kind, { seed, vars }), async (story) => {
    using _ = vi
      .spyOn(globalThis, "fetch")
      .mockImplementation(async () => new Response("", { status: story.receiver }));
    const random = new Random(seed, kind);
    const books = ["a", "b"];
    for (const book of books) expect(await story.place(book)).toBe(true);
    const drawn = Object.entries(faults)
      .filter(([, { kinds }]) => kinds?.includes(kind) ?? true)
      .map((entry) => ({ entry, rank: random.next() }))
      .toSorted((one, other) => one.rank - other.rank);
    for (const { entry } of drawn) {
      const [title, fault] = entry;
      await story.sleep(random.next() < 0.5 ? 3000 : 3 * minute);
      expect(await story.findings(), `before ${title}`).toEqual([]);
      const book = books[Math.floor(2 * random.next())]!;
      const name = story.nameOf(book);
      const cure = await fault.begin(story, book);
      // The fault shows while the group is awake, and after it has left memory.
      for (const waitMs of [fault.showsMs ?? 20_000, 20 * minute]) {
        await story.sleep(waitMs);
        expect.soft(await story.findings(), title).toContain(`${name} ${fault.code}`);
        const { text } = await story.get("/v1/deployment/metrics");
        expect.soft(text.includes(`durable_raft_finding{group="${name}",code="${fault.code}"`), title).toBe(true);
        expect
          .soft(
            (await story.status(book)).health.findings.map(({ code }) => code),
            title,
          )
          .toContain(fault.code);
      }
      await cure();
      await story.sleep(50_000);
      expect(await story.findings(), `after ${title}`).toEqual([]);
      expect((await story.status(book)).health.findings, `after ${title}`).toEqual([]);
    }
  }),
);

test.for([1, 2, 3])("the first status of an idle object whose migration throws has the exception (seed %i)", (seed) =>
  play(new Story("object", { seed }), async (story) => {
    await story.place("a");
    await story.sleep(seed * 3 * minute);
    story.release("failing migration");
    const { findings } = (await story.status("a")).health;
    expect(findings).toMatchObject([{ code: "start_failed", text: expect.stringContaining("orderz") as unknown }]);
  }),
);

/** Lets a call of each of 30 objects fail in an outage of these nodes. */
async function outage(story: Story, lost: readonly string[]): Promise<void> {
  const books = Array.from({ length: 30 }, (_, at) => `b${at}`);
  await Promise.all(books.map((book) => story.place(book)));
  await story.sleep(minute);
  story.stop(...books.flatMap((book) => lost.map((id) => `${book}/${id}`)));
  await Promise.all(books.map((book) => story.place(book)));
  await story.sleep(30_000);
  expect(await story.health()).toMatchObject({ level: "critical", bindings: [{ failing: 30 }] });
}

test("after an outage of two regions, the groups end their findings themselves", () =>
  play(new Story("object"), async (story) => {
    await outage(story, ["n2", "n3"]);
    story.heal();
    await story.sleep(minute);
    expect((await story.list("?failing=true")).groups).toEqual([]);
  }));

test("after an outage of all regions, findings are warnings that say their age, but a lost group stays critical", () =>
  play(new Story("object"), async (story) => {
    await outage(story, ids);
    story.heal();
    await story.sleep(minute);
    const { level, findings, groups } = await story.health();
    expect(level).toBe("warning");
    expect(new Set(findings.map(({ code }) => code))).toEqual(new Set(["unconfirmed"]));
    expect(findings[0]?.text).toMatch(/no majority.* ago/);
    expect(groups.filter(({ available }) => !available)).toEqual([]);
    const lost = findings[0]!.group!;
    story.stop(...ids.map((id) => `${lost.slice("BOOK/".length)}/${id}`));
    for (let checks = 0; checks < 4; checks += 1) {
      await story.sleep(2 * minute);
      expect(await story.findings()).toContain(`${lost} no_majority`);
    }
    expect(await story.findings()).toEqual([`${lost} no_majority`]);
  }));

test("health, metrics and lists name failing work with what waits behind it, also after the registry was down", () =>
  play(new Story("object", { vars }), async (story) => {
    const fetch = async (): Promise<Response> => new Response("", { status: story.receiver });
    using _ = vi.spyOn(globalThis, "fetch").mockImplementation(fetch);
    story.stop(registry);
    // The receiver rejects this effect, so its object has no timer left.
    story.receiver = 400;
    await story.place("a", "effect");
    await story.sleep(3 * hour);
    story.heal();
    story.receiver = 503;
    for (const text of ["effect", "effect", "effect"]) await story.place("b", text);
    await story.place("c");
    await story.sleep(hour);
    story.callees.length = 0;
    const { groups } = await story.list("?failing_work=true&binding=BOOK");
    const library = await story.request((env, books) => replicas(books, env).$admin.listFailingWork({ limit: 1 }));
    expect(story.callees).toEqual([registry, registry]);
    expect(groups).toMatchObject([
      { group: "BOOK/a", code: "work_failing", work: { failing: 0, set_aside: 1, waiting: 0 } },
      { group: "BOOK/b", work: { failing: 1, set_aside: 0, waiting: 2, target: "fetch https://pay.invalid" } },
    ]);
    expect(library).toMatchObject({ objects: [{ group: "a", setAside: 1 }], next: "a" });
    expect((await story.health()).findings.find(({ group }) => group === "BOOK/b")?.text).toMatch(
      /pay\.invalid.*503.* 2 effects wait/,
    );
    const { text } = await story.get("/v1/deployment/metrics");
    expect(text).toContain('durable_raft_class_work{binding="BOOK",state="waiting"} 2');
    expect(text).toContain('durable_raft_class_work{binding="BOOK",state="set_aside"} 1');
    const cancelled = story.request((env, books) => replicas(books, env).$admin.workOf("a").cancelWork({ all: true }));
    expect(await cancelled).toEqual({ count: 1 });
    await story.sleep(50_000);
    expect((await story.list("?failing_work=true")).groups).toMatchObject([{ group: "BOOK/b" }]);
    expect((await story.get("/v1/deployment/groups?binding=BOK")).status).toBe(404);
  }));
