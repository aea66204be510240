/** Authorizes tokens by their records. */

import type { Access } from "../access/access.ts";
import type { ClusterClient } from "../cluster-client.ts";
import { ApiError } from "../errors.ts";
import { logAccess } from "../access/log.ts";
import { type LookupContext, type ReadRecord, RecordCache } from "../access/record-cache.ts";
import { accessOf, type TokenRecord } from "./record.ts";
import { digestOf, equalDigests, type ReadToken } from "./secret.ts";
import { TokenStore } from "./token-store.ts";

interface Known {
  readonly record: TokenRecord;
  readonly access: Access;
}

export class TokenDirectory extends RecordCache<Known> {
  constructor(cluster: ClusterClient) {
    super(cluster, readRecord);
  }

  /** Measured: 1.9 kB with one short prefix, and 13.7 kB with 16 long ones. */
  protected override bytesOf({ record }: Known): number {
    return 1500 + 4 * JSON.stringify(record).length;
  }

  /**
   * What the holder of a token may do at present. Throws `unauthorized` for a wrong or expired token, and another `ApiError` if
   * its record can't be read.
   */
  async authorize({ id, secret }: ReadToken, context: LookupContext): Promise<Access> {
    const digest = await digestOf(secret);
    const renew = async (maxAgeMs?: number): Promise<Access> => {
      const token = await this.get(id, context, maxAgeMs);
      if (token === undefined) throw wrongToken();
      const { record, access } = token;
      const nowMs = Date.now();
      const isValid = record.secrets.filter(({ sha256, untilMs }) => {
        return equalDigests(sha256, digest) && (untilMs === null || untilMs > nowMs);
      });
      if (isValid.length === 0) throw refused(id, record, "wrong_secret");
      if (record.expiresAtMs !== null && record.expiresAtMs <= nowMs) throw refused(id, record, "expired");
      return { ...access, renew };
    };
    return await renew();
  }
}

const readRecord: ReadRecord<Known> = async (cluster, target, id) => {
  const found = await new TokenStore(cluster, target).find(id);
  return found && { record: found.record, access: accessOf(id, found.record) };
};

function wrongToken(): ApiError {
  return new ApiError("unauthorized", "This token is wrong, revoked or expired.");
}

function refused(id: string, { name }: TokenRecord, reason: string): ApiError {
  logAccess({ event: "unauthorized", token: id, name, reason });
  return wrongToken();
}
