/** Finds keys, manages groups and tokens, and signs in, in the console of a deployment that requires a token. */

import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { exportJWK, generateKeyPair, SignJWT } from "jose";
import type { Locator, Page } from "playwright-core";
import { afterAll, describe, expect, test } from "vitest";
import { connect, RaftAdmin } from "../../../../src/client/index.ts";
import { patience } from "../patience.ts";
import { consolePages, isBrowserMissing } from "./pages.ts";

const keys = await generateKeyPair("RS256");
const jwks = JSON.stringify({ keys: [await exportJWK(keys.publicKey)] });
const provider = createServer((_, response) => response.setHeader("content-type", "application/json").end(jwks));
await new Promise<void>((resolve) => void provider.listen(0, "127.0.0.1", resolve));
afterAll(() => provider.close().closeAllConnections());

const issuer = `http://127.0.0.1:${(provider.address() as AddressInfo).port}`;
const rules = [{ claim: "email", value: "ann@example.com", role: "writer" }];
const firstAdmin = "first-admin";
const pages = consolePages({
  variables: { API_TOKEN: firstAdmin, RAFT_JWT: { jwks: `${issuer}/certs`, issuer, audience: "console", rules } },
});

const sign = (expires: string, email = "ann@example.com"): Promise<string> =>
  new SignJWT({ email, iss: issuer, aud: "console" })
    .setExpirationTime(expires)
    .setProtectedHeader({ alg: "RS256" })
    .sign(keys.privateKey);

const store = (group = "default") => connect({ url: pages.cluster.url.href, token: firstAdmin, group });
const admin = () => new RaftAdmin(store());

async function putAll(names: readonly string[]): Promise<void> {
  for (let from = 0; from < names.length; from += 100) {
    const puts = names
      .slice(from, from + 100)
      .map((key) => ({ put: { key, value: "old", contentType: "text/plain" } }));
    await store().txn({ success: puts });
  }
}

const open = (hash: string, token = firstAdmin): Promise<Page> =>
  pages.open(hash, {
    viewport: { width: 1280, height: 800 },
    prepare: (page) => page.addInitScript(`sessionStorage.setItem("durable-raft-token", ${JSON.stringify(token)})`),
  });

const press = (within: Page | Locator, name: string) => within.getByRole("button", { name, exact: true }).click();
const namesOn = (page: Page) => () => page.locator(".keys .name, .keys .folder").allTextContents();
const alertOf = (page: Page, text: string) => page.getByRole("alert").filter({ hasText: text }).waitFor();
const untilClosed = (page: Page) => page.getByRole("dialog").waitFor({ state: "detached" });

async function search(page: Page, kind: "Begins with" | "Contains", text: string): Promise<void> {
  await page.getByLabel("Kind of search").selectOption(kind);
  await page.getByRole("searchbox").fill(text);
  await press(page, "Find");
}

describe.skipIf(isBrowserMissing)("finding a key", () => {
  test("names the results of Begins with, and does not keep its prefix for Contains", async () => {
    await putAll(["shop/item0", "shop/item1", "shop/items/a", "shop/pear", "yard/pear"]);
    const page = await open("#/data");
    await search(page, "Begins with", "shop/item");
    await expect.poll(namesOn(page), patience).toEqual(["items/", "item0", "item1"]);
    await search(page, "Contains", "pear");
    await expect.poll(namesOn(page), patience).toEqual(["pear"]);
    await page.getByRole("link", { name: "Search all keys" }).click();
    await expect.poll(namesOn(page), patience).toEqual(["shop/pear", "yard/pear"]);
  });

  test("finds a key by its full name from inside its folder", async () => {
    await putAll(["full/one", "full/two"]);
    const page = await open("#/data?prefix=full/");
    await search(page, "Contains", "full/two");
    await expect.poll(namesOn(page), patience).toEqual(["two"]);
  });

  test("opens the last key of a long list in sight, and keeps the list at a Save", async () => {
    await putAll(Array.from({ length: 205 }, (_, at) => `long/${1000 + at}`));
    const page = await open("#/data?prefix=long/");
    await press(page, "Show more");
    await page.getByRole("link", { name: /^1204/ }).click();
    const heading = page.locator(".entry h2");
    await heading.waitFor();
    expect((await heading.boundingBox())?.y).toSatisfy((y: number) => y >= 0 && y < 800);
    await press(page, "Edit");
    await page.getByRole("textbox", { name: "Value" }).fill("renewed");
    await press(page, "Save");
    await page.locator(".keys").getByText("renewed").waitFor();
    expect(await page.locator(".keys li").count()).toBe(205);
  });

  test("shows and finds joined emoji and Persian names, and tells names apart that look alike", async () => {
    const [family, persian] = ["👨\u200d👩\u200d👧", "می\u200cخواهم"];
    await putAll([" a", "a", "a ", "a\u200d", "a\u202e", persian, family].map((name) => `names/${name}`));
    const page = await open("#/data?prefix=names/");
    await expect.poll(namesOn(page), patience).toEqual(["␣a", "a", "a␣", "a\\u{200d}", "a\\u{202e}", persian, family]);
    for (const name of [family, persian]) {
      await search(page, "Contains", name);
      await expect.poll(namesOn(page), patience).toEqual([name]);
    }
  });

  test("searches and goes back in time with a token for prefixes", async () => {
    await putAll(["own/a/plum", "own/b/plum", "own/c/plum"]);
    const { token } = await admin().createToken({ name: "own", role: "reader", prefixes: ["own/a/", "own/b/"] });
    const page = await open("#/data", token);
    await search(page, "Contains", "plum");
    await expect.poll(namesOn(page), patience).toEqual(["own/a/plum", "own/b/plum"]);
    await page.getByRole("button", { name: "Go back in time" }).click();
    await page.getByRole("slider").waitFor();
    expect(await page.getByRole("alert").count()).toBe(0);
  });
});

describe.skipIf(isBrowserMissing)("groups", () => {
  test("drops no history limit unasked, and saves nothing over another admin's change", async () => {
    await admin().putGroup("kept", { keep_revisions: 500 });
    const page = await open("#/groups");
    await press(page, "Limits… of kept");
    await page.getByLabel("Hours in the history").fill("2");
    await admin().putGroup("kept", { keep_revisions: 900 });
    await press(page, "Save");
    await alertOf(page, "changed in the meantime");
    expect(await admin().getGroup("kept")).toMatchObject({ keep_revisions: 900, keep_seconds: null });
    await press(page, "Save");
    await untilClosed(page);
    expect(await admin().getGroup("kept")).toMatchObject({ keep_revisions: 900, keep_seconds: 7200 });
  });

  test("asks before a limit fills a group, and shows its health after each change", async () => {
    await admin().putGroup("big");
    for (const key of ["a", "b", "c"]) await store("big").put(key, "x".repeat(500_000));
    const page = await open("#/groups");
    const row = page.getByRole("row", { name: /^big/ });
    await row.getByText("healthy").waitFor();
    await press(page, "Limits… of big");
    await page.getByLabel("Megabytes per node").fill("1");
    await press(page, "Save");
    await alertOf(page, "it is full");
    expect((await admin().getGroup("big")).max_bytes).toBeNull();
    await press(page, "Save anyway");
    await row.getByText("store full").waitFor();
    await press(page, "Limits… of big");
    await page.getByLabel("Megabytes per node").fill("");
    await press(page, "Save");
    await row.getByText("healthy").waitFor();
    await page.getByRole("button", { name: "Refresh groups" }).waitFor();
  });

  test("refuses a name that is taken, shows an unfinished deletion, and uses the name again", async () => {
    await admin().putGroup("twice");
    const page = await open("#/groups");
    const create = async (): Promise<void> => {
      await press(page, "New group");
      await page.getByRole("textbox", { name: "Name" }).fill("twice");
      await press(page, "Create");
    };
    await create();
    await alertOf(page, "already exists");
    await press(page, "Cancel");
    await page.route(
      "**/v1/groups/twice?*confirm*",
      async (route) => {
        await route.fetch();
        await route.fulfill({ status: 202, json: { group: "twice", state: "deleting", remaining: ["n3"] } });
      },
      { times: 1 },
    );
    await press(page, "Delete… twice");
    await page.getByLabel("Type twice to confirm").fill("twice");
    await press(page, "Delete permanently");
    const notice = page.getByText("Its data remains on n3");
    await press(notice, "Finish deleting twice");
    await notice.waitFor({ state: "detached" });
    await create();
    await press(page, "Use the name again");
    await page.getByRole("link", { name: "twice" }).waitFor();
    expect((await admin().listGroups()).groups).toContainEqual({ group: "twice" });
  });
});

describe.skipIf(isBrowserMissing)("tokens", () => {
  test("tells two tokens of one name apart, and marks an expired one", async () => {
    const old = await admin().createToken({ name: "ci", role: "reader", ttl: "1h" });
    const recent = await admin().createToken({ name: "ci", role: "reader", ttl: "30d" });
    const page = await open("#/tokens");
    await page.clock.setFixedTime(Date.now() + 7_200_000);
    await page.reload();
    await page.getByRole("row", { name: old.id }).getByText("expired").waitFor();
    expect(await page.getByRole("row", { name: recent.id }).innerText()).not.toContain("expired");
    await press(page, `Revoke… ci (${old.id})`);
    await press(page, "Revoke");
    await untilClosed(page);
    const { tokens } = await admin().listTokens();
    expect(tokens.filter(({ name }) => name === "ci").map(({ id }) => id)).toEqual([recent.id]);
  });

  test("asks for the unit of a duration", async () => {
    const page = await open("#/tokens");
    await press(page, "New token");
    await page.getByRole("textbox", { name: "Name" }).fill("month");
    await page.getByLabel("Expires after").fill("30");
    await press(page, "Create");
    await alertOf(page, "with its unit");
    await page.getByLabel("Expires after").fill("30d");
    await press(page, "Create");
    await untilClosed(page);
    const made = (await admin().listTokens()).tokens.filter(({ name }) => name === "month");
    const days = made.map((token) => (Date.parse(token.expires_at!) - Date.parse(token.created_at)) / 86_400_000);
    expect(days).toEqual([expect.closeTo(30)]);
  });
});

describe.skipIf(isBrowserMissing)("signing in", () => {
  async function edit(page: Page): Promise<void> {
    await press(page, "Edit");
    await page.getByRole("textbox", { name: "Value" }).fill("unsaved");
  }

  /** Returns the stored value and its author. */
  async function save(page: Page, key: string): Promise<unknown> {
    await page.getByText("Your sign-in has expired").waitFor({ state: "detached" });
    await press(page, "Save");
    await page.getByText("2 versions").waitFor();
    return [await (await admin().request(`kv/${key}`)).text(), (await store().history(key)).revisions[0]?.updatedBy];
  }

  test("by a JWT, which expires during an edit", async () => {
    await putAll(["by-jwt"]);
    const [first, expired, second] = await Promise.all([sign("1h"), sign("-1m"), sign("3h")]);
    const page = await pages.open("#/data?key=by-jwt", { prepare: (opened) => opened.clock.install() });
    await page.getByLabel("Token").fill(first);
    await press(page, "Sign in");
    await page.getByRole("button", { name: "Sign out ann@example.com" }).waitFor();
    await edit(page);
    // The server's clock can't be advanced, so it gets an expired token in place of the first.
    await page.route("**/v1/**", (route) => {
      const headers = route.request().headers();
      if (headers["authorization"] === `Bearer ${first}`) headers["authorization"] = `Bearer ${expired}`;
      return route.continue({ headers });
    });
    await page.clock.fastForward("01:01:00");
    await press(page, "Sign in again…");
    await page.getByLabel("Token").fill(expired);
    await press(page, "Sign in");
    await alertOf(page, "Enter another one");
    await page.getByLabel("Token").fill(second);
    await press(page, "Sign in");
    expect(await save(page, "by-jwt")).toEqual(["unsaved", "ann@example.com"]);
  });

  const passAccess = async (page: Page, expires: string, email?: string): Promise<void> =>
    await page.setExtraHTTPHeaders({ "cf-access-jwt-assertion": await sign(expires, email) });

  test("through Cloudflare Access, whose session expires during an edit", async () => {
    await putAll(["by-access"]);
    const page = await pages.open("#/data?key=by-access", {
      prepare: (opened) => Promise.all([opened.clock.install(), passAccess(opened, "1h")]),
    });
    await edit(page);
    await passAccess(page, "-1m");
    await page.clock.fastForward("01:01:00");
    await page.getByRole("link", { name: "Sign in again in a new tab" }).waitFor();
    await passAccess(page, "3h");
    await press(page, "Continue here");
    expect(await save(page, "by-access")).toEqual(["unsaved", "ann@example.com"]);
  });

  test("tells a user of Cloudflare Access that no rule gives access, and offers no views", async () => {
    const page = await pages.open("", { prepare: (opened) => passAccess(opened, "1h", "bob@example.com") });
    await page.getByLabel("Token").waitFor();
    await alertOf(page, "gives you no rights here");
    expect(await page.getByRole("navigation").count()).toBe(0);
  });
});
