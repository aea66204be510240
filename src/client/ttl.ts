/** Reads and sets the time that one key has left. */

import type { Api } from "./api.ts";
import { callOptions, checkCounts, checked, writeOptions } from "./arguments.ts";
import { inCall } from "./commit.ts";
import { timeToLive } from "./coordination.ts";
import { RaftError } from "./errors.ts";
import type { CallOptions } from "./http.ts";
import { idOf, keyOf } from "./key-id.ts";
import type { Bytes, WriteOptions } from "./types.ts";
import { change, transact, withoutPath } from "./writing.ts";

export async function getTtl(api: Api, name: Bytes, options: CallOptions): Promise<number | null> {
  const { signal, timeoutMs } = checked(options, callOptions);
  const success = [{ get: { key: keyOf(idOf(name)), keysOnly: true } }];
  return await inCall({ signal, timeoutMs: timeoutMs ?? api.server.timeoutMs }, async (call) => {
    for (let ended: string | undefined; ;) {
      const [found] = (await transact(api, { success }, call).catch(withoutPath)).results;
      const lease = found?.kind === "get" ? found.entries[0]?.lease : undefined;
      if (lease === undefined) return null;
      if (lease === null) return Infinity;
      if (lease === ended) return 0;
      try {
        return await timeToLive(api, lease, call);
      } catch (error) {
        // Between the two reads, the key has expired or has got a new TTL.
        if (!(error instanceof RaftError) || error.code !== "lease_not_found") throw error;
        ended = lease;
      }
    }
  });
}

/** Renewing the key's lease would also extend the other keys and locks of that lease. So the key gets a lease of its own. */
export async function setTtl(api: Api, key: Bytes, ttlMs: number, given: WriteOptions & CallOptions): Promise<boolean> {
  if (ttlMs !== Infinity) checkCounts({ ttlMs });
  const options = { ...checked(given, writeOptions, true), ifPresent: true };
  try {
    await change(api, "put", key, { keepValue: true, ...(ttlMs !== Infinity && { ttlMs }) }, options);
    return true;
  } catch (error) {
    if (error instanceof RaftError && error.code === "precondition_failed") return false;
    throw error;
  }
}
