/** Tests the command line of chaos runs. */

import { expect, test } from "vitest";
import { parseChaosOptions } from "./options.ts";

test("all options have defaults", () => {
  const options = parseChaosOptions([]);
  expect(options).toMatchObject({ durationMs: 60_000, nodes: 3, apis: ["rest", "etcd"], mutant: "" });
  expect(options.nemesis).toContain("kill-leader");
});

test("a mistake selects the faults that reveal it, unless others are given", () => {
  expect(parseChaosOptions(["--mutant", "volatile-vote"]).nemesis).toEqual(["ballot"]);
  const words = ["--mutant", "volatile-vote", "--nemesis", "kill,pause", "--seconds", "5"];
  expect(parseChaosOptions(words)).toMatchObject({ nemesis: ["kill", "pause"], durationMs: 5000 });
});

test("an invalid option is refused with a message of one line", () => {
  expect(() => parseChaosOptions(["--nodes", "many"])).toThrow('--nodes takes a number from 1 to 7, not "many"');
  expect(() => parseChaosOptions(["--nemesis", "rain"])).toThrow('not "rain"');
  expect(() => parseChaosOptions(["--face", "soap"])).toThrow('--face knows rest, etcd, not "soap"');
  expect(() => parseChaosOptions(["--fast"])).toThrow("--fast");
});
