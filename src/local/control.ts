/** Calls the routes that the emulator adds to a Worker. */

import { controlPath, earlierPath } from "../emulator/control-path.ts";

export interface Address {
  readonly url: URL;
  readonly headers: Record<string, string>;
}

/** Returns the text of the response. Throws an `Error` with that text if the call has failed. */
export async function control({ url, headers }: Address, method: string, path: string, json?: object): Promise<string> {
  const body = json === undefined ? null : JSON.stringify(json);
  const response = await fetch(new URL(controlPath + path, url), { method, headers, body });
  const text = (await response.text()).trim();
  if (!response.ok) throw new Error(text);
  return text;
}

/** Whether the Worker serves the store's API at its root. A project may mount it elsewhere, or have no store. */
export async function servesStore({ url }: Address, classes: Readonly<Record<string, string>>): Promise<boolean> {
  if (!("RAFT_NODE" in classes)) return false;
  const response = await fetch(new URL("/version", url), { headers: { "x-live-probe": "1" } });
  return (await response.text()).includes("etcdserver") && response.ok;
}

/**
 * With a list in `assets.run_worker_first`, no other path reaches the Worker. Miniflare refuses a rule that another covers.
 *
 * @returns whether the Worker now gets the earlier path of `cron`, which belongs to the assets
 */
export function admitControl(rules: string[]): boolean {
  const covers = (rule: string, route: string): boolean =>
    rule.endsWith("*") ? route.startsWith(rule.slice(0, -1)) : rule === route;
  const earlierCron = `${earlierPath}cron`;
  const added = [`${controlPath}*`, earlierCron].filter((route) => !rules.some((rule) => covers(rule, route)));
  rules.push(...added);
  return added.includes(earlierCron);
}

/** The address of the store's API in a Worker that does not serve it at its root. */
export async function storeAddress(host: Address): Promise<string> {
  const mount = await control(host, "GET", "mount");
  return host.url.origin + (mount === "" ? `${controlPath}store` : mount);
}
