/** Tests what free play says, and follows each of its hints as a visitor would. */

import { describe, expect, test } from "vitest";
import { hints } from "../../../src/tools/lab/run/narration.ts";
import { startOf } from "../../../src/tools/lab/run/plan.ts";
import { Run } from "../../../src/tools/lab/run/run.ts";
import { stories } from "./stories.ts";

/** Starts free play, and waits for its first leader. */
function game(size: number, seed: number) {
  let run = new Run(stories, { ...startOf(`free-${size}`, seed), atMs: 0 });
  const act = (...commands: string[]) => {
    for (const command of commands) run = run.to(stories, run.with(command));
  };
  const wait = (ms: number) => (run = run.to(stories, { ...run.plan, atMs: run.plan.atMs! + ms }));
  const { group } = run;
  const leaders = () => group.ids.filter((id) => !group.isDown(id) && group.raft(id).role === "leader");
  const deliver = (from: string, to: string) => {
    const { number } = group.flights.find(
      ({ message: m }) => m.type === "requestVote" && m.from === from && m.to === to,
    )!;
    act(`deliver ${number}`);
  };
  wait(15_000 + 37 * seed);
  const leader = leaders()[0]!;
  const followers = group.ids.filter((id) => id !== leader) as [string, string, ...string[]];
  return { act, wait, deliver, leaders, leader, followers, group, run };
}

test("the restart of a crashed leader is told as a restart", () => {
  const { act, leader, run } = game(3, 1);
  act(`crash ${leader}`, `restart ${leader}`);
  expect(run.sentence).toBe(`${leader} restarts from its disk as a follower.`);
});

describe("a vote that is not granted is told with its reason", () => {
  test("if the voter has a leader", () => {
    const {
      act,
      deliver,
      leader,
      followers: [one, other],
      run,
    } = game(3, 1);
    act(`campaign ${one}`);
    deliver(one, other);
    expect(run.sentence).toBe(
      `${other} ignores the request of ${one} for a pre-vote, because it still follows ${leader}.`,
    );
  });

  test("if it has voted already", () => {
    const {
      act,
      deliver,
      leader,
      followers: [one, other],
      run,
    } = game(3, 1);
    act("pre-vote off", "check-quorum off", `campaign ${one}`, `campaign ${other}`);
    deliver(one, leader);
    deliver(other, leader);
    expect(run.sentence).toContain(
      `${leader} refuses the request of ${other} for a vote, because it has voted for ${one}`,
    );
  });

  test.each(["on", "off"])("if its log is more up to date, with pre-vote %s", (preVote) => {
    const {
      act,
      wait,
      deliver,
      leader,
      followers: [one, other],
      run,
    } = game(3, 1);
    act(`pre-vote ${preVote}`, "check-quorum off", `cut ${leader} ${one}`, `propose ${leader} w1`);
    wait(600);
    act(`campaign ${one}`);
    deliver(one, other);
    expect(run.sentence).toMatch(
      /refuses the request of S\d for a (?:pre-)?vote, because its own log is more up to date/,
    );
  });
});

test.each(["a follower", "a crashed follower", "the leader"])("the group goes on after removing %s", (which) => {
  const { act, wait, leaders, leader, followers, group, run } = game(3, 1);
  const member = which === "the leader" ? leader : followers[0];
  if (which.includes("crashed")) act(`crash ${member}`);
  act(`remove-member ${leader} ${member}`);
  wait(20_000);
  act(`propose ${leaders()[0]} w1`);
  wait(2000);
  expect(group.raft(leaders()[0]!).configuration.voters).toEqual(group.ids.filter((id) => id !== member));
  expect(run.requests.all).toMatchObject([{ state: "done" }]);
});

describe("a hint shows the harm of its rule", () => {
  const recipes: [keyof typeof hints, string, (started: ReturnType<typeof game>) => void][] = [
    [
      "outdated-log",
      "leader completeness",
      ({ act, wait, leader, followers: [one], group }) => {
        act(
          "pre-vote off",
          "check-quorum off",
          `cut ${one} ${group.ids.filter((id) => id !== one).join(" ")}`,
          `propose ${leader} w1`,
        );
        wait(2500);
        act(`crash ${leader}`, "heal", `campaign ${one}`);
      },
    ],
    [
      "forget-vote",
      "one vote a term",
      ({ act, deliver, leader, followers: [one, other] }) => {
        act("pre-vote off", "check-quorum off", `campaign ${one}`, `campaign ${other}`);
        deliver(one, leader);
        act(`crash ${leader}`, `restart ${leader}`);
      },
    ],
    [
      "local-read",
      "linearizable reads",
      ({ act, wait, leaders, leader, followers }) => {
        act("check-quorum off", `cut ${leader} ${followers.join(" ")}`);
        wait(30_000);
        act(`propose ${leaders().find((id) => id !== leader)} w1`);
        wait(2500);
        act(`read ${leader}`);
      },
    ],
  ];

  test.each(recipes)("%s violates “%s” in each of 20 games, and nothing with all rules", (rule, property, follow) => {
    for (let seed = 1; seed <= 20; seed += 1) {
      const [broken, kept] = [rule, "none"].map((name) => {
        const started = game(seed % 2 === 0 ? 3 : 5, seed);
        started.act(`break-rule ${name}`);
        follow(started);
        started.wait(3000);
        return started.run.violations.map((violation) => violation.rule);
      });
      expect({ seed, isHarmed: broken!.some((name) => name === property), kept }).toEqual({
        seed,
        isHarmed: true,
        kept: [],
      });
    }
  });

  test("forget-vote says that pre-vote hides the harm, and its steps do no harm in 20 games with pre-vote", () => {
    expect(hints["forget-vote"]).toContain("Pre-vote hides a forgotten vote");
    const [, , follow] = recipes.find(([rule]) => rule === "forget-vote")!;
    for (let seed = 1; seed <= 20; seed += 1) {
      const started = game(seed % 2 === 0 ? 3 : 5, seed);
      started.act("break-rule forget-vote");
      follow({ ...started, act: (...commands) => started.act(...commands.filter((one) => one !== "pre-vote off")) });
      started.wait(30_000);
      expect({ seed, violations: started.run.violations }).toEqual({ seed, violations: [] });
    }
  });

  test("count-replicas names the story that loses a write without it", () => {
    const { id, steps } = stories.find(({ title }) => title.includes(/“(.*)”/.exec(hints["count-replicas"])![1]!))!;
    const { group, violations } = new Run(stories, { ...startOf(id), isBroken: true, step: steps.length - 1 });
    expect([group.brokenRule, violations[0]?.rule]).toEqual(["count-replicas", "leader completeness"]);
    expect(Object.keys(hints).sort()).toEqual(["count-replicas", ...recipes.map(([rule]) => rule)].sort());
  });
});
