/** Runs Prometheus' promtool, which Debian's package `prometheus` has. */

import { spawnSync } from "node:child_process";

export const promtoolHint = "promtool was not found: install Debian's package prometheus, or name it in PROMTOOL.";

const path = process.env["PROMTOOL"] ?? "promtool";

/** A path that the variable names must work. */
export const hasPromtool = "PROMTOOL" in process.env || spawnSync(path, ["--version"]).error === undefined;

/** Returns what it has printed if it fails, and otherwise an empty text. */
export function promtoolErrors(words: readonly string[], input = ""): string {
  const { status, stdout, stderr, error } = spawnSync(path, words, { input, encoding: "utf8" });
  if (error !== undefined) throw error;
  return status === 0 ? "" : `exit code ${status}: ${stdout}${stderr}`;
}
