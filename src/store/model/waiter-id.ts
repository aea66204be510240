/** Names the waiters of locks and elections that have a TTL of their own, so that the store can tell them from plain keys. */

/**
 * A waiter's key ends with a UUID whose second part is this marker. The group stays active while the lease of such a key
 * ends soon (`needsRenewalBy`). So if a plain key has the marker by chance, that only costs heartbeats.
 */
const marker = "10cc";
const waiterKey = new RegExp(`/[0-9a-f]{8}-${marker}-[0-9a-f-]{22}$`);

export function newWaiterId(): string {
  const id = crypto.randomUUID();
  return `${id.slice(0, 9)}${marker}${id.slice(13)}`;
}

export function isWaiterKey(key: string): boolean {
  return waiterKey.test(key);
}
