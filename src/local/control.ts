/** Calls the routes that the emulator adds below `/live/`. */

import type { LocalCluster } from "./local-cluster.ts";

export type Address = Pick<LocalCluster, "url" | "headers">;

/** Returns the text of the response. Throws an `Error` with that text if the call has failed. */
export async function control({ url, headers }: Address, method: string, path: string, json?: object): Promise<string> {
  const body = json === undefined ? null : JSON.stringify(json);
  const response = await fetch(new URL(`/live/${path}`, url), { method, headers, body });
  const text = (await response.text()).trim();
  if (!response.ok) throw new Error(text);
  return text;
}

/** Whether the Worker serves the store's API at its root. A project may mount it elsewhere, or have no store. */
export async function servesStore({ url }: Address, classes: Readonly<Record<string, string>>): Promise<boolean> {
  if (!("RAFT_NODE" in classes)) return false;
  const response = await fetch(new URL("/version", url));
  return (await response.text()).includes("etcdserver") && response.ok;
}
