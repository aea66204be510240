/** Tests runs in which a visitor has taken over, by drawing what the page's controls allow. */

import { describe, expect, test } from "vitest";
import { randomOf } from "../../../src/tools/lab/engine/random.ts";
import { limits, linkOf, type Plan, planOf, startOf, withFreePlay } from "../../../src/tools/lab/run/plan.ts";
import { Run } from "../../../src/tools/lab/run/run.ts";
import { stepOf, stories } from "./stories.ts";

/** Takes over at a random step of a random story, and lets time pass between random actions. */
function visit(seed: number, first: readonly string[] = []): Run {
  const random = randomOf(seed);
  const pick = <Item>(items: readonly Item[]): Item => items[Math.floor(random() * items.length)]!;
  const { id, steps } = pick(withFreePlay(stories, seed).slice(seed % 2 === 0 ? 0 : -2));
  let run = new Run(stories, { ...startOf(id, seed), step: Math.floor(random() * steps.length) });
  for (const command of first) run = run.to(stories, run.with(command));
  for (let count = 0; count < 40; count += 1) {
    const { group, requests } = run;
    const [node, other] = [pick(group.ids), pick(group.ids)];
    const { log } = group.raft(node);
    const number = pick(group.flights)?.number;
    const ofNode = group.isDown(node)
      ? [`restart ${node}`, `restart ${node}`, `restart ${node}`]
      : [
          ...[`propose ${node} ${requests.nextName}`, `read ${node}`].flatMap((one) => [one, one]),
          `campaign ${node}`,
          `crash ${node}`,
          ...(group.ids.length < limits.nodes ? [`add-member ${node} S${group.ids.length + 1}`] : []),
          ...(log.appliedIndex < log.firstIndex ? [] : [`compact ${node} ${log.appliedIndex}`]),
        ];
    const ofMessage = number === undefined ? [] : [`drop ${number}`, `deliver ${number}`, `delay ${number} 2000`];
    const cuts = [other, group.ids.join(" ")].map((others) => `cut ${node} ${others}`);
    const ofGroup = [...cuts, "heal", `${pick(["pre-vote", "check-quorum"])} ${pick(["on", "off"])}`];
    run = run.to(stories, run.with(pick([...ofNode, ...ofMessage, ...ofGroup])));
    // A browser divides the time into frames.
    for (let frames = pick([0, 1, 3]); frames > 0; frames -= 1) run = later(run, Math.floor(random() ** 2 * 3000));
  }
  return run;
}

const later = (run: Run, ms: number): Run => run.to(stories, { ...run.plan, atMs: (run.plan.atMs ?? 0) + ms });

function pictureOf({ group, requests, sentence, lostMessages }: Run): string {
  const nodes = group.ids.map((id) => [group.look(id), group.isDown(id), group.raft(id).deadlineMs]);
  return JSON.stringify([nodes, group.flights, requests.all, sentence, lostMessages]);
}

const seeds = (count: number): number[] => Array.from({ length: count }, (_, at) => at + 1);

test("200 random runs with all rules violate nothing and lose no write, and each group works again when its faults end", () => {
  const states = seeds(200).flatMap((seed) => {
    let run = visit(seed);
    const { group } = run;
    const cures = ["heal", "pre-vote on", ...group.ids.filter((id) => group.isDown(id)).map((id) => `restart ${id}`)];
    for (const command of cures) run = run.to(stories, run.with(command));
    run = later(run, 30_000);
    const leader = group.ids.find((id) => group.raft(id).role === "leader");
    run = later(run.to(stories, run.with(`propose ${leader} last`)), 3000);
    const last = run.requests.all.at(-1);
    expect({ seed, violations: run.violations, last }).toMatchObject({
      seed,
      violations: [],
      last: { name: "Write last", state: "done" },
    });
    return run.requests.all.map(({ name, state }) => `${name.split(" ")[0]} ${state}`);
  });
  expect(states).not.toContain("Write lost");
  for (const state of ["Write done", "Write failed", "Read done"]) {
    expect(states.filter((one) => one === state).length).toBeGreaterThan(20);
  }
});

test.each(["count-replicas", "outdated-log", "forget-vote", "local-read"])(
  "random runs go on to their end under the broken rule %s",
  (rule) => {
    for (const seed of seeds(20)) expect(visit(seed, [`break-rule ${rule}`]).plan.actions).toHaveLength(41);
  },
);

test("random runs find a violation if nodes vote for outdated logs", () => {
  expect(seeds(40).some((seed) => visit(seed, ["break-rule outdated-log"]).violations.length > 0)).toBe(true);
});

test("the link of a run gives the same picture, however the run was divided into frames", () => {
  for (const seed of seeds(30)) {
    const run = visit(seed);
    expect(pictureOf(new Run(stories, planOf(linkOf(run.plan)).plan))).toBe(pictureOf(run));
  }
});

test("going back in time and forward again gives the same picture", () => {
  for (const seed of seeds(15)) {
    const run = visit(seed);
    const { plan } = run;
    const picture = pictureOf(run);
    const earlier = run.to(stories, { ...plan, atMs: Math.floor(plan.atMs! / 2) });
    expect(pictureOf(earlier)).not.toBe(picture);
    expect(pictureOf(earlier.to(stories, plan))).toBe(picture);
  }
});

test("Back leads from any run through its takeover to the first step of its story", () => {
  let run = later(new Run(stories, { ...startOf("partition"), step: 2 }), 700);
  run = later(run.to(stories, run.with("crash S1")), 500);
  const plans: Plan[] = [];
  for (let plan = run.previous; plan !== null && plans.length < 100; plan = run.previous) {
    plans.push(plan);
    run = run.to(stories, plan);
  }
  expect(plans).toContainEqual({ ...startOf("partition"), step: 2, atMs: 700 });
  expect(plans.at(-1)).toEqual(startOf("partition"));
});

test("the sentence of a commit says whether the entry is of the leader's term", () => {
  const run = new Run(stories, { ...startOf("figure-8-d"), step: stepOf("figure-8-d", "four of five") });
  const broken = new Run(stories, run.with("break-rule count-replicas"));
  const firstCommit = (from: Run): string => {
    let now = from;
    for (let count = 0; count < 300 && !now.sentence.includes("commits up to"); count += 1) now = later(now, 10);
    return now.sentence;
  };
  expect(firstCommit(run)).toMatch(/index 3, because .* own term/);
  expect(firstCommit(broken)).toMatch(/index 2, although .* earlier term/);
});

describe("in the story of the partition", () => {
  const after = (...commands: readonly string[]): Run => {
    let run = new Run(stories, { ...startOf("partition"), step: 1 });
    for (const command of commands) run = run.to(stories, run.with(command));
    return later(run, 40_000);
  };

  test("the cut-off side raises its term only without pre-vote", () => {
    expect(after().group.raft("S2").term).toBe(1);
    expect(after("pre-vote off").group.raft("S2").term).toBeGreaterThan(2);
  });

  test("the cut-off leader stays only without check-quorum, and answers no read", () => {
    expect(after().group.raft("S1").role).not.toBe("leader");
    const { group, requests } = after("check-quorum off", "read S1");
    expect(group.raft("S1").role).toBe("leader");
    expect(requests.all).toMatchObject([{ name: "Read at S1", state: "waiting" }]);
  });
});

test.each([
  ["story=none", 'there is no story "none"'],
  ["story=election&scene=99", "the story has no step 99"],
  ["story=election&scene=0", "the story has no step 0"],
  ["story=election&at=600001", "its time must be a whole number up to 600000"],
  ["story=election&at=9&do=0+run+999999999", '"0 run 999999999" is not an action'],
  ["story=election&at=9&do=5+heal.4+heal", "not in the order of their times"],
  ["story=election&at=9&do=0+crash+S7", "no node S7"],
  ["story=election&at=9&do=0+drop+7", "no message 7 is in flight"],
])("the link %s is refused with its cause", (link, cause) => {
  expect(() => new Run(stories, planOf(link).plan)).toThrow(cause);
});
