/** The exports of `cloudflare:workers` that old runtimes lack, where a named import would fail without naming the remedy. */

import * as runtime from "cloudflare:workers";
import { newerRuntimeAdvice } from "./class-requirements.ts";
import { isWorkerContext } from "./observed.ts";

// A test in Node can replace the module with a stub that has only what the test uses.
const { navigator } = globalThis as { readonly navigator?: { readonly userAgent: string } };
if (!("waitUntil" in runtime) && navigator?.userAgent === "Cloudflare-Workers") {
  throw new Error(`This runtime is too old for durable-raft. ${newerRuntimeAdvice}`);
}

export const workerEnv = runtime.env;

/** The Worker's own entrypoints. They are missing while its modules load, and with an old compatibility date. */
export function ownExports(): Readonly<Record<string, unknown>> | undefined {
  return Reflect.get(runtime, "exports") as Readonly<Record<string, unknown>> | undefined;
}

export function waitUntil(work: Promise<unknown>): void {
  runtime.waitUntil(work);
}

/**
 * Keeps the caller's request alive, and marks the caller as a Worker if `ctx` proves that. Only a Worker's calls share
 * requests to the leader. If the request that sends them ended early, the others would lose their responses.
 */
export function keepAliveOf(ctx: unknown): typeof waitUntil & { readonly isWorker: boolean } {
  return Object.assign((work: Promise<unknown>): void => waitUntil(work), { isWorker: isWorkerContext(ctx) });
}
