/** Tests which variables a clone begins with. */

import { readFileSync } from "node:fs";
import { parse } from "smol-toml";
import { expect, test } from "vitest";
import { addFirstVariables, deploymentPath, readDeployment } from "../../harness/deployment.ts";
import { existingHistory, jurisdictions, presets, variablesFor } from "../../../src/tools/config/defaults.ts";
import { calmTiming, withCalmTiming } from "../../../src/tools/local/calm-timing.ts";
import { readTiming } from "../../../src/support/settings/timing.ts";

const shipped = readFileSync(deploymentPath, "utf8");
const ofNewProject = variablesFor({ layout: presets.europe });
const variablesIn = (text: string): unknown => structuredClone(parse(text)["vars"]);

test("after `npm run configure`, wrangler.toml has the variables of a new project, but no age that would delete an updated clone's history", () => {
  expect(variablesIn(addFirstVariables(shipped).text)).toEqual({ ...ofNewProject, RAFT_HISTORY: existingHistory });
});

test("the harnesses have the variables of a new project", () => {
  expect(readDeployment().variables).toEqual(ofNewProject);
});

test("`npm run configure` keeps a variable that is set, and changes nothing the second time", () => {
  const { text } = addFirstVariables('[vars]\nRAFT_REPAIR = { spareRegions = ["oc"] }\n\n[limits]\ncpu_ms = 1\n');
  expect(variablesIn(text)).toEqual({ RAFT_REPAIR: { spareRegions: ["oc"] } });
  expect(addFirstVariables(text)).toMatchObject({ text, lines: [] });
});

test("`npm run configure` names other spare regions after a node has taken one of them", () => {
  const { text } = addFirstVariables(shipped);
  expect(addFirstVariables(text).others).toEqual([]);
  const { others } = addFirstVariables(text.replace('locationHint = "eeur"', 'locationHint = "wnam"'));
  expect(others).toEqual(['RAFT_REPAIR = { spareRegions = ["eeur", "apac-ne"] }']);
});

test("`npm run configure` chooses spare regions that suit the members and their jurisdiction", () => {
  const members = jurisdictions.us.regions.map((region, at) => `{ id = "n${at}", locationHint = "${region}" }`);
  const { text } = addFirstVariables(`[vars]\nRAFT_JURISDICTION = "us"\nRAFT_MEMBERS = [${members.join()}]\n`);
  expect(variablesIn(text)).toMatchObject({ RAFT_REPAIR: { spareRegions: ["enam", "wnam"] } });
});

test("`npm run configure` refuses to write a variable outside of [vars]", () => {
  expect(() => addFirstVariables("[vars]\n[limits]\n# RAFT_REPAIR = {}\n")).toThrow("add this line to [vars]");
});

test("the timing of tests replaces the built-in laptop, but neither a project's table nor another profile", () => {
  const own = { extends: "laptop", heartbeatMs: 60 };
  const timingWith = (variables: object) => readTiming(withCalmTiming({ RAFT_PROFILE: "laptop", ...variables }));
  expect(timingWith({ RAFT_TIMINGS: { own } }).electionMinMs).toBe(calmTiming.electionMinMs);
  expect(timingWith({ RAFT_TIMINGS: { laptop: own } })).toMatchObject({ heartbeatMs: 60, electionMinMs: 150 });
  expect(timingWith({ RAFT_PROFILE: "world" })).toEqual(readTiming({}));
});
