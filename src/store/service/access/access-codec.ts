/** Encodes the rights of a caller as text, for a connection from the caller to a node. */

import { type Access, accessTo, type Grant } from "./access.ts";
import { bytesFromLatin1, latin1FromBytes } from "../../model/key-text.ts";

/** The parameters of a stream of commands whose client has limited rights. */
export interface LimitedStream {
  /** The id of the session. A client without limits sends only this. */
  readonly session: string;
  readonly access: Access;
  /** After this time the client has to open another stream, so that it is authorized again. In milliseconds since 1970. */
  readonly endsAtMs: number;
}

/**
 * The JSON of a `LimitedStream`. The ranges are left out if they follow from the prefixes, because a node keeps this
 * text and has little space for it.
 */
interface Encoded extends Pick<LimitedStream, "session" | "endsAtMs">, Partial<Pick<Access, "reads" | "writes">> {
  readonly grant: Omit<Grant, "prefixes">;
  /** As Latin-1. */
  readonly prefixes: readonly string[];
}

/** The first character of the encoded text. No session id begins with it, so a node can tell the two apart. */
const marker = "\n";

export function encodeLimitedStream({ session, access, endsAtMs }: LimitedStream): string {
  const { name, role, expiresAtMs, quotas, scope, prefixes, reads, writes } = access;
  // The groups are left out, because the stream belongs to one group, and the Worker has checked that the caller may
  // use it.
  const grant = { name, role, groups: [], expiresAtMs, quotas, scope };
  const usual = accessTo({ ...grant, prefixes });
  const isUsual = JSON.stringify([usual.reads, usual.writes]) === JSON.stringify([reads, writes]);
  const encoded: Encoded = {
    session,
    endsAtMs,
    grant,
    prefixes: prefixes.map(latin1FromBytes),
    ...(!isUsual && { reads, writes }),
  };
  return marker + JSON.stringify(encoded);
}

/** Undefined for the session of a client without limits. */
export function decodeLimitedStream(text: string): LimitedStream | undefined {
  if (!text.startsWith(marker)) return undefined;
  // It comes from a Worker of this deployment.
  const { session, endsAtMs, grant, prefixes, ...ranges } = JSON.parse(text) as Encoded;
  return {
    session,
    endsAtMs,
    access: { ...accessTo({ ...grant, prefixes: prefixes.map(bytesFromLatin1) }), ...ranges },
  };
}
