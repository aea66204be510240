/**
 * Authorizes tokens by their records.
 *
 * A record comes from the system group, and is cached for a few seconds. The resulting `Access` can renew itself, so a
 * long request notices that its token was revoked.
 */

import type { Access } from "../../access/access.ts";
import { ApiError } from "../../../../group/base/errors.ts";
import { logAccess } from "../../../../group/base/log.ts";
import { type LookupContext, RecordCache } from "../record-cache.ts";
import type { Target } from "../../../../group/base/target.ts";
import { digestOf, type ReadToken } from "../../access/secret.ts";
import { TokenNames } from "./token-names.ts";
import { accessOf, endOfSecret, type TokenRecord, TokenStore } from "./token-store.ts";

interface Known {
  readonly record: TokenRecord;
  readonly access: Access;
}

export class TokenDirectory extends RecordCache<Known> {
  private readonly names = new TokenNames(this.cluster);

  protected override async readRecord(system: Target, id: string): Promise<Known | undefined> {
    const found = await new TokenStore(this.cluster, system).find(id);
    return found && { record: found.record, access: accessOf(id, found.record) };
  }

  protected override bytesOf({ record, access }: Known): number {
    return 1500 + 2 * JSON.stringify(record).length + (access.memory?.bytes ?? 0);
  }

  /**
   * What the holder of a token may do at present. Throws `unauthorized` for a wrong or expired token, and another `ApiError` if
   * its record can't be read.
   */
  async authorize({ id, secret }: ReadToken, context: LookupContext): Promise<Access> {
    const digest = await digestOf(secret);
    const { env, keepAlive, timeoutMs = 0 } = context;
    // A caller that passes `maxAgeMs` only prefers a newer record. Its lookup gets the shortest timeout, so that it
    // gives up while the former record is still valid.
    const renew = (maxAgeMs?: number): Promise<Access> =>
      check({ env, keepAlive, timeoutMs: maxAgeMs === undefined ? timeoutMs : 0 }, maxAgeMs);
    const check = async (lookup: LookupContext, maxAgeMs?: number): Promise<Access> => {
      const token = await this.get(id, lookup, maxAgeMs);
      if (token !== undefined) {
        const endMs = endOfSecret(token.record, digest);
        const isPeerOf = (name: string): Promise<boolean> =>
          this.names.hasPrefixesOf(name, token.record, { env, keepAlive });
        const prefixesOfName = (name: string) => this.names.prefixesOf(name, { env, keepAlive });
        // A connection must end with the secret that has opened it, such as at the end of a rotation's overlap.
        const expiresAtMs = Number.isFinite(endMs) ? endMs : null;
        if (endMs > Date.now()) return { ...token.access, expiresAtMs, renew, isPeerOf, prefixesOfName };
        const reason = endMs === token.record.expiresAtMs ? "expired" : "wrong_secret";
        logAccess({ event: "unauthorized", token: id, name: token.record.name, reason });
      }
      throw new ApiError("unauthorized", "This token is wrong, revoked or expired.");
    };
    return await check(context);
  }
}
