/** Starts the browser of this machine, for tests and for pictures of the console. */

import { existsSync } from "node:fs";
import { delimiter, join } from "node:path";
import { type Browser, chromium } from "playwright-core";

/** A whole browser draws its own windows even without a screen, which takes most of its time. So the headless shell comes first. */
const names = ["chromium-headless-shell", "chromium", "chromium-browser", "google-chrome", "google-chrome-stable"];
const macPath = "/Applications/Google Chrome.app/Contents/MacOS/Google Chrome";

export const browserHint = "No browser was found: install Chrome, or Debian's package chromium.";

/** Returns its path, or undefined if there is none. */
export function findBrowser(): string | undefined {
  const folders = (process.env["PATH"] ?? "").split(delimiter);
  const paths = names.flatMap((name) => folders.map((folder) => join(folder, name)));
  return [...paths, macPath].find((path) => existsSync(path));
}

/** Throws an `Error` if there is none. */
export async function launchBrowser(): Promise<Browser> {
  const executablePath = findBrowser();
  if (executablePath === undefined) throw new Error(browserHint);
  // Chromium refuses its sandbox to root.
  return await chromium.launch({ executablePath, args: ["--no-sandbox"] });
}
