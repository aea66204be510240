/** The setup of a file that tests the console: one cluster, one browser, and pages that record their errors. */

import { type Browser, chromium, type Page } from "playwright-core";
import { afterAll, afterEach, beforeAll, expect } from "vitest";
import { browserHint, findBrowser } from "../../../harness/browser.ts";
import { type LocalCluster, startTestCluster } from "../../../harness/test-cluster.ts";

const browserPath = findBrowser();
if (browserPath === undefined) console.warn(browserHint);

export const isBrowserMissing = browserPath === undefined;

export interface ConsolePages {
  /** Available once the tests run. */
  readonly cluster: LocalCluster;
  /** Opens the console at `hash`. `prepare` runs before the page loads, for `page.route` and `page.clock`. */
  readonly open: (
    hash: string,
    options?: Parameters<Browser["newPage"]>[0] & { prepare?: (page: Page) => Promise<unknown> },
  ) => Promise<Page>;
  /** Stores text in the default group. */
  readonly put: (key: string, value: string) => Promise<void>;
  readonly get: (key: string) => Promise<string>;
}

/**
 * Registers the hooks of a file or a `describe`. After each test its pages are closed.
 * The test fails if one of them has logged an error, or has sent a request to another origin.
 */
export function consolePages(settings: Partial<Parameters<typeof startTestCluster>[0]> = {}): ConsolePages {
  let cluster: LocalCluster;
  let browser: Browser;
  const pages: Page[] = [];
  const complaints: string[] = [];

  beforeAll(async () => {
    if (browserPath === undefined) return;
    cluster = await startTestCluster({ withConsole: true, ...settings });
    browser = await chromium.launch({ executablePath: browserPath, args: ["--no-sandbox"] });
  });

  afterEach(async () => {
    await Promise.all(pages.splice(0).map((page) => page.close()));
    expect(complaints.splice(0)).toEqual([]);
  });

  afterAll(async () => {
    await browser?.close();
    await cluster?.stop();
  });

  return {
    get cluster() {
      return cluster;
    },
    async open(hash, { prepare, ...options } = {}) {
      const page = await browser.newPage(options);
      pages.push(page);
      page.on("pageerror", ({ message }) => complaints.push(message));
      page.on("console", (message) => {
        // The browser itself reports each response with an error status.
        const isStatus = message.text().startsWith("Failed to load resource");
        if (message.type() === "error" && !isStatus) complaints.push(message.text());
      });
      page.on("request", (request) => {
        const { origin, protocol } = new URL(request.url());
        if (protocol !== "blob:" && origin !== cluster.url.origin) complaints.push(`request to ${request.url()}`);
      });
      await prepare?.(page);
      await page.goto(`${cluster.url.href}${hash}`);
      return page;
    },
    async put(key, value) {
      const response = await fetch(new URL(`/v1/kv/${key}`, cluster.url), {
        method: "PUT",
        body: value,
        headers: { "content-type": "text/plain" },
      });
      if (!response.ok) throw new Error(`The put of ${key} has failed: ${await response.text()}`);
    },
    async get(key) {
      return await (await fetch(new URL(`/v1/kv/${key}`, cluster.url))).text();
    },
  };
}
