/** Checks a built site in a desktop's browser: the width of its code, and the first result of a search for each defined name. */

import { globSync, statSync } from "node:fs";
import { join } from "node:path";
import type { Page } from "playwright-core";
import { launchBrowser } from "../../test/harness/browser.ts";

const origin = "http://site.invalid";
const desktop = { width: 1360, height: 900 };

export interface Findings {
  readonly summary: string;
  readonly faults: readonly string[];
}

/** `base` is the path at which the folder is served. `names` has the address that a search for each name must list first. */
export async function checkInBrowser(
  folder: string,
  base: string,
  names: ReadonlyMap<string, string>,
): Promise<Findings> {
  const browser = await launchBrowser();
  try {
    const page = await browser.newPage({ viewport: desktop });
    await page.route("**/*", async (route) => {
      const url = new URL(route.request().url());
      const path = join(folder, decodeURIComponent(url.pathname.slice(base.length)));
      const isServed = url.origin === origin && statSync(path, { throwIfNoEntry: false })?.isFile() === true;
      await (isServed ? route.fulfill({ path }) : route.abort());
    });
    // The pages of source files keep their lines as the files have them.
    const paths = globSync("**/*.html", { cwd: folder, exclude: ["source/**", "lab.html", "404.html"] });
    const code = await checkCode(page, base, paths);
    const search = await checkSearch(page, base, names);
    return { summary: `${code.summary} ${search.summary}`, faults: [...code.faults, ...search.faults] };
  } finally {
    await browser.close();
  }
}

async function checkCode(page: Page, base: string, paths: readonly string[]): Promise<Findings> {
  const faults: string[] = [];
  let count = 0;
  for (const path of paths) {
    await page.goto(`${origin}${base}${path}`);
    const widths = await page.evaluate<{ text: string; isTooWide: boolean }[]>(
      `[...document.querySelectorAll(".vp-doc pre")].map((pre) => ({ text: pre.innerText, isTooWide: pre.scrollWidth > pre.clientWidth }))`,
    );
    count += widths.length;
    for (const { text, isTooWide } of widths) {
      if (isTooWide) faults.push(`${path}: the block "${text.split("\n")[0]}" scrolls sideways`);
    }
  }
  return { summary: `Code blocks that scroll at ${desktop.width} px: ${faults.length} of ${count}.`, faults };
}

async function checkSearch(page: Page, base: string, names: ReadonlyMap<string, string>): Promise<Findings> {
  // The list of results with excerpts loads the page of each result.
  await page.evaluate(`localStorage.setItem("vitepress:local-search-detailed-list", "false")`);
  await page.goto(`${origin}${base}index.html`);
  await page.getByRole("button", { name: "Search" }).click();
  const results = page.locator("a.result");
  const faults: string[] = [];
  for (const [name, address] of names) {
    await page.fill("#localsearch-input", "");
    await results.first().waitFor({ state: "detached" });
    await page.fill("#localsearch-input", name);
    const first = await results.first().getAttribute("href");
    if (first !== base + address) faults.push(`a search for ${name} lists ${first} first, and not ${address}`);
  }
  return {
    summary: `Codes and settings whose reference is not the first result: ${faults.length} of ${names.size}.`,
    faults,
  };
}
