/**
 * The content type of a key of `KvNamespace` that expires.
 *
 * `KvNamespace` imitates Workers KV, whose `list` returns the expiration of each key. The store has that time only in
 * the key's lease, so a list would need a request for each lease. The time is therefore also written into the key's
 * content type, as a parameter of the default type.
 */

/** The number is in seconds since 1970. */
const expiring = /^application\/octet-stream; expires=(\d{1,12})$/;

export function expiringType(expiration: number | undefined): string {
  return expiration === undefined ? "" : `application/octet-stream; expires=${expiration}`;
}

export function expirationIn({ contentType }: { readonly contentType: string }): number | undefined {
  const [, seconds] = expiring.exec(contentType) ?? [];
  return seconds === undefined ? undefined : Number(seconds);
}
