/** SHA-256 digests. */

const encoder = new TextEncoder();

/** Text counts as UTF-8. */
export async function sha256(content: Uint8Array | string): Promise<Uint8Array> {
  const bytes = typeof content === "string" ? encoder.encode(content) : content;
  // oxlint-disable-next-line typescript/no-unnecessary-type-assertion -- the web's types, which raftctl has, need it
  return new Uint8Array(await crypto.subtle.digest("SHA-256", bytes as Uint8Array<ArrayBuffer>));
}
