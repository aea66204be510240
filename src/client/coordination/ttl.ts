/** Reads and sets the time that one key has left. */

import type { Api } from "../transport/api.ts";
import { callOptions, checkCounts, checked, writeOptions } from "../base/arguments.ts";
import { percent } from "../base/bytes.ts";
import { inCall } from "../transactions/commit.ts";
import { timeToLive } from "./coordination.ts";
import { RaftError } from "../base/errors.ts";
import type { CallOptions } from "../transport/http.ts";
import { idOf, keyOf } from "../base/key-id.ts";
import type { Bytes, WriteOptions } from "../base/types.ts";
import { change, transact, withoutPath } from "../keys/writing.ts";

export async function getTtl(api: Api, name: Bytes, options: CallOptions): Promise<number | null> {
  const { signal, timeoutMs } = checked(options, callOptions);
  const success = [{ get: { key: keyOf(idOf(name)), keysOnly: true } }];
  return await inCall({ signal, timeoutMs: timeoutMs ?? api.server.timeoutMs }, async (call) => {
    let knowsPastLeases = true;
    for (let ended: string | undefined; ;) {
      const [found] = (await transact(api, { success }, call).catch(withoutPath)).results;
      const [entry] = found?.kind === "get" ? found.entries : [];
      if (entry === undefined) return null;
      if (entry.lease === null) return Infinity;
      // The keys of a large lease are deleted in several steps.
      if (entry.lease === ended) return 0;
      // If the key gets a new TTL between the two reads, the server finds the earlier one by the key's revision.
      const query = knowsPastLeases ? { key: percent(entry.keyBytes), revision: entry.modRevision } : {};
      try {
        return await timeToLive(api, entry.lease, call, query);
      } catch (error) {
        const code = error instanceof RaftError ? error.code : "";
        if (code === "lease_not_found" || code === "compacted") ended = entry.lease;
        // Servers before 0.5.0 refuse that query.
        else if (code === "invalid_parameter" && knowsPastLeases) knowsPastLeases = false;
        else throw error;
      }
    }
  });
}

/** Renewing the key's lease would also extend the other keys and locks of that lease. So the key gets a lease of its own. */
export async function setTtl(api: Api, key: Bytes, ttlMs: number, given: WriteOptions & CallOptions): Promise<boolean> {
  if (ttlMs !== Infinity) checkCounts({ ttlMs });
  const options = { ...checked(given, writeOptions, true), ifPresent: true };
  try {
    await change(api, "put", key, { keepValue: true, ttlMs }, options);
    return true;
  } catch (error) {
    if (error instanceof RaftError && error.code === "precondition_failed") return false;
    throw error;
  }
}
