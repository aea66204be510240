/**
 * An R2 bucket with the network's rules: one write a second to a key, and lists in short pages.
 *
 * Local workerd has neither limit, so code that ignores them would fail only in a deployment. The emulated network
 * therefore gives the Worker this wrapper in place of the bucket of the backups.
 */

import { realTime } from "./real-time.ts";
import { limits, platformError } from "./rules.ts";
import { world } from "./world.ts";

/** The keys that were written within the interval, the oldest first. */
const writtenAtMs = new Map<string, number>();

export function bucketOnNetwork(bucket: R2Bucket): R2Bucket {
  return {
    head: bucket.head.bind(bucket),
    get: bucket.get.bind(bucket),
    delete: bucket.delete.bind(bucket),
    createMultipartUpload: bucket.createMultipartUpload.bind(bucket),
    resumeMultipartUpload: bucket.resumeMultipartUpload.bind(bucket),
    put: async (key, value, options) => {
      admitWrite(key);
      return await bucket.put(key, value, options);
    },
    list: (options) =>
      bucket.list({ ...options, limit: Math.min(options?.limit ?? Infinity, limits.r2PageKeys.value) }),
  };
}

function admitWrite(key: string): void {
  const nowMs = realTime.nowMs();
  for (const [written, atMs] of writtenAtMs) {
    if (nowMs - atMs < limits.r2WriteIntervalMs.value) break;
    writtenAtMs.delete(written);
  }
  if (writtenAtMs.has(key)) {
    world.counts.r2_refusals += 1;
    throw platformError("r2Rate");
  }
  writtenAtMs.set(key, nowMs);
}
