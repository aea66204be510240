/** Runs one node in its own process, with its own workerd and disk. */

import { type NodeSettings, serveNode } from "./node-server.ts";

/** Lines that the process prints besides the node's log. */
export interface ReadyLine {
  readonly event: "process ready";
  readonly url: string;
}

// The parent holds the other end. When that closes, the parent is gone.
process.stdin.on("end", () => process.exit(0)).resume();
// The settings are on the command line, as JSON.
const { url } = await serveNode(JSON.parse(process.argv[2] ?? "") as NodeSettings, (line) => console.log(line));
const ready: ReadyLine = { event: "process ready", url };
console.log(JSON.stringify(ready));
