/** The names by which the server and raftctl tell the formats of dumps apart. */

export const detectedNames = [
  "export end error format keys content checksum key key_encoding value encoding content_type metadata ttl_ms lease",
  "deleted header cluster_id kvs count more create_revision mod_revision version flags Flags Key Value name",
  "base64 expiration expiration_ttl items cursor revision __proto__",
].flatMap((line) => line.split(" "));
