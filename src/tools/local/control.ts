/** Calls the routes that the emulator adds to a Worker. */

import { controlPath } from "../emulator/control-path.ts";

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
 * With a list in `assets.run_worker_first`, no other path reaches the Worker, so this adds those of the cluster.
 * Miniflare refuses a rule that another covers.
 */
export function admitControl(rules: string[]): void {
  const own = `${controlPath}*`;
  if (!rules.some((rule) => covers(rule, own) || covers(own, rule))) rules.push(own);
}

/** Whether a rule of `assets.run_worker_first` selects a path, or all paths of another rule. */
function covers(rule: string, path: string): boolean {
  return rule.endsWith("*") ? path.startsWith(rule.slice(0, -1)) : rule === path;
}

/** The address of the store's API in a Worker that does not serve it at its root. */
export async function storeAddress(host: Address): Promise<string> {
  const mount = await control(host, "GET", "mount");
  return host.url.origin + (mount === "" ? `${controlPath}store` : mount);
}
