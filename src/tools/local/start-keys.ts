/** In a terminal, the keys 1 to 9 stop a node of the local cluster and start it again, and c fires the cron trigger. */

import { control } from "./control.ts";
import type { LocalCluster } from "./local-cluster.ts";
import { messageOf, print } from "./start-messages.ts";

const interrupt = "\u0003";

/** @param nodes the ids of the nodes of the group `default` that the digits stop */
export function listenForKeys(addressNow: () => LocalCluster, nodes: readonly string[]): void {
  const { stdin } = process;
  if (!stdin.isTTY) return;
  const stopped = new Set<string>();
  stdin.setRawMode(true).setEncoding("utf8");
  stdin.on("data", (key: string) => {
    // In this mode the terminal sends no signals.
    if (key === interrupt) process.exit(0);
    if (key === "c") void control(addressNow(), "POST", "cron").catch(messageOf).then(print);
    const id = nodes[Number(key) - 1];
    if (id === undefined) return;
    const stops = !stopped.delete(id);
    if (stops) stopped.add(id);
    void control(addressNow().host, "POST", `nodes/default/${id}`, { fault: stops ? "stopped" : null }).then(
      () => print(`${id} is ${stops ? "stopped" : "started"}`),
      () => print(`${id} did not obey`),
    );
  });
  print(`  The keys 1 to ${nodes.length} stop a node and start it again. The key c fires the cron trigger.\n`);
}
