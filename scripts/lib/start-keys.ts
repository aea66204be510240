/** In a terminal, the keys 1 to 9 stop a node of the local cluster and start it again. */

import type { LocalCluster } from "./local-cluster.ts";

const interrupt = "\u0003";

export function listenForKeys({ url, headers, members }: LocalCluster): void {
  const { stdin } = process;
  if (!stdin.isTTY) return;
  const stopped = new Set<string>();
  stdin.setRawMode(true).setEncoding("utf8");
  stdin.on("data", (key: string) => {
    // In this mode the terminal sends no signals.
    if (key === interrupt) process.exit(0);
    const id = members[Number(key) - 1]?.id;
    if (id === undefined) return;
    const stops = !stopped.delete(id);
    if (stops) stopped.add(id);
    void tell({ url, headers }, id, stops);
  });
  console.log(`  The keys 1 to ${members.length} stop a node and start it again.\n`);
}

async function tell(
  { url, headers }: Pick<LocalCluster, "url" | "headers">,
  id: string,
  stops: boolean,
): Promise<void> {
  const body = JSON.stringify({ fault: stops ? "stopped" : null });
  const response = await fetch(new URL(`/live/nodes/default/${id}`, url), { method: "POST", headers, body }).catch(
    () => null,
  );
  console.log(response?.ok === true ? `${id} is ${stops ? "stopped" : "started"}` : `${id} did not obey`);
}
