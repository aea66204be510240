/** Checks that a deployment refuses requests without a valid token. */

import type { CheckedDeployment, Scratch } from "./scratch.ts";
import { failed, type Outcome, passed, seeLogs, skipped } from "./verdict.ts";

const timeoutMs = 10_000;
const maxRedirects = 5;

export async function checkClosed(scratch: Scratch): Promise<Outcome> {
  const base = `/v1/groups/${scratch.group}`;
  // The key must exist. Otherwise an open deployment would respond to the read with 404, which looks like a refusal.
  await scratch.client().put("closed", "", { signal: scratch.signal });
  const requests = [
    { method: "GET", path: `${base}/kv/closed` },
    { method: "PUT", path: `${base}/kv/closed`, body: "open" },
    { method: "POST", path: `${base}/v3/kv/range`, body: JSON.stringify({ key: btoa("closed") }) },
    { method: "GET", path: `${base}/metrics` },
    { method: "GET", path: "/v1/groups" },
    { method: "GET", path: "/v1/tokens" },
  ];
  const credentials = { "no token": {}, "a wrong token": { authorization: `Bearer wrong-${crypto.randomUUID()}` } };
  const tried = Object.entries(credentials).flatMap(([credential, headers]) =>
    requests.map(async ({ path, ...request }) => {
      const signal = AbortSignal.any([scratch.signal, AbortSignal.timeout(timeoutMs)]);
      const response = await send(scratch.deployment, path, { ...request, headers, signal });
      const { status } = response;
      // A proxy may respond with its sign-in page.
      const isOpen = response.ok && response.headers.get("content-type")?.startsWith("text/html") !== true;
      return { isOpen, status, line: `${request.method} ${path} with ${credential}: ${status}` };
    }),
  );
  const results = await Promise.all(tried);
  const open = results.filter(({ isOpen }) => isOpen).map(({ line }) => line);
  if (open.length === results.length && scratch.isLocal) {
    return skipped("This cluster runs on this machine without a token.");
  }
  if (open.length > 0) {
    const advice =
      "Set a token with `npx wrangler secret put API_TOKEN`, and remove any cache, proxy or code that serves these requests.";
    return failed(`${open.length} of ${results.length} requests without a valid token were served.`, advice, open);
  }
  const broken = results.filter(({ status }) => status === 429 || status >= 500).map(({ line }) => line);
  if (broken.length > 0) return failed("Some requests failed instead of being refused.", seeLogs, broken);
  return passed(`${results.length} requests with no token or a wrong one were refused.`);
}

/**
 * Sends a request, and follows only redirects to the same path, such as the one from http to https. Any other redirect,
 * such as one to a sign-in page, is returned and counts as a refusal.
 */
async function send({ url, plainFetch }: CheckedDeployment, path: string, init: RequestInit): Promise<Response> {
  for (let address = url + path, redirects = 0; ; redirects += 1) {
    const response = await plainFetch(address, { ...init, redirect: "manual" });
    await response.body?.cancel();
    const location = response.headers.get("location");
    if (response.ok || location === null || !new URL(location, address).pathname.endsWith(path)) return response;
    if (redirects === maxRedirects) throw new Error(`${path} is redirected again and again.`);
    address = new URL(location, address).href;
  }
}
