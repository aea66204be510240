/** Describes this machine and its workerd. */

import { createRequire } from "node:module";
import { cpus, totalmem } from "node:os";

export function describeMachine(): string {
  const [cpu] = cpus();
  return `${cpu?.model.trim() ?? "unknown"}, ${cpus().length} cores, ${Math.round(totalmem() / 2 ** 30)} GiB`;
}

export function workerdVersion(): string {
  const requireFromMiniflare = createRequire(import.meta.resolve("miniflare"));
  return (requireFromMiniflare("workerd/package.json") as { readonly version: string }).version;
}
