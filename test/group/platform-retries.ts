/** Objects whose calls get lost on the way, and are retried as the platform does it. */

import type { Env } from "../../src/support/settings/env.ts";
import { faults } from "./faults.ts";

/** Where an attempt of the platform gets lost: before the object receives the call, or on the way back. */
export type Loss = "request" | "response";

const defaultRetries = 4;

/**
 * Loses attempts of calls to `path` in the order of `losses`. The stub makes another attempt of the same call, up to the
 * number of retries that the caller allows. An object that has received the call refuses it, and the caller gets the first
 * error (Durable Objects docs, "Automatic retries", 2026-11).
 */
export function withPlatformRetries(env: Env, path: string, losses: Loss[]): Env {
  const getByName = (name: string, options?: DurableObjectNamespaceGetDurableObjectOptions) => ({
    fetch: async (url: string, init: RequestInit): Promise<Response> => {
      const call = (): Promise<Response> => env.RAFT_NODE.getByName(name, options).fetch(url, init);
      if (!url.endsWith(path)) return await call();
      const retries = options?.retry?.maxRetries ?? defaultRetries;
      for (let attempt = 0; attempt <= retries; attempt += 1) {
        const loss = losses.shift();
        if (loss === undefined) return await call();
        if (loss === "request") continue;
        await call();
        break;
      }
      return faults.throwing();
    },
  });
  return { ...env, RAFT_NODE: { getByName } as unknown as DurableObjectNamespace };
}
