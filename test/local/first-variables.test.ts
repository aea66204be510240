/** Tests which variables a clone and its state folders begin with. */

import { mkdirSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parse } from "smol-toml";
import { expect, onTestFinished, test } from "vitest";
import { addFirstVariables, deploymentPath, readDeployment } from "../../scripts/lib/deployment.ts";
import { jurisdictions, presets, variablesFor } from "../../src/config/defaults.ts";
import { calmTiming, withCalmTiming } from "../../src/local/calm-timing.ts";
import { variablesOfState } from "../../src/local/first-variables.ts";
import { forgetState } from "../../src/local/state-folder.ts";
import { newestFormat } from "../../src/settings/format.ts";
import { readTiming } from "../../src/settings/timing.ts";

const shipped = readFileSync(deploymentPath, "utf8");
const ofNewProject = variablesFor({ layout: presets.europe });
const variablesIn = (text: string): unknown => structuredClone(parse(text)["vars"]);

function newFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), "durable-raft-first-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  return folder;
}

test("after `npm run configure`, wrangler.toml has the variables of a new project, as the harnesses do", () => {
  expect(variablesIn(addFirstVariables(shipped).text)).toEqual(ofNewProject);
  expect(readDeployment().variables).toEqual(ofNewProject);
});

test("`npm run configure` keeps a format that is set, and changes nothing the second time", () => {
  const { text } = addFirstVariables('[vars]\nRAFT_FORMAT = "0.4"\n\n[limits]\ncpu_ms = 1\n');
  expect(variablesIn(text)).toEqual({ RAFT_FORMAT: "0.4", RAFT_REPAIR: ofNewProject["RAFT_REPAIR"] });
  expect(addFirstVariables(text)).toEqual({ text, lines: [], others: [`RAFT_FORMAT = "${newestFormat}"`] });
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
  expect(() => addFirstVariables('[vars]\n[limits]\n# RAFT_FORMAT = "0.5"\n')).toThrow("add this line to [vars]");
});

test("empty state begins with the newest format, and keeps it", () => {
  const folder = newFolder();
  const first = variablesOfState(folder, {});
  expect(first).toEqual({ RAFT_FORMAT: newestFormat, RAFT_REPAIR: ofNewProject["RAFT_REPAIR"] });
  mkdirSync(join(folder, "do/durable-raft-KeyValueNode"));
  expect(variablesOfState(folder, {})).toEqual(first);
});

test("state that began with an earlier format keeps it when the setting is deleted", () => {
  const folder = newFolder();
  variablesOfState(folder, { RAFT_FORMAT: "0.4" });
  expect(variablesOfState(folder, {})).toMatchObject({ RAFT_FORMAT: "0.4" });
});

test("the state of an earlier release gets no variable at any start, until --fresh deletes it", () => {
  const folder = newFolder();
  mkdirSync(join(folder, "do"));
  expect([variablesOfState(folder, {}), variablesOfState(folder, {})]).toEqual([{}, {}]);
  forgetState(folder);
  expect(variablesOfState(folder, {})).toMatchObject({ RAFT_FORMAT: newestFormat });
});

test("the timing of tests replaces the built-in laptop, but neither a project's table nor another profile", () => {
  const own = { extends: "laptop", heartbeatMs: 60 };
  const timingWith = (variables: object) => readTiming(withCalmTiming({ RAFT_PROFILE: "laptop", ...variables }));
  expect(timingWith({ RAFT_TIMINGS: { own } }).electionMinMs).toBe(calmTiming.electionMinMs);
  expect(timingWith({ RAFT_TIMINGS: { laptop: own } })).toMatchObject({ heartbeatMs: 60, electionMinMs: 150 });
  expect(timingWith({ RAFT_PROFILE: "world" })).toEqual(readTiming({}));
});
