/** Authorizes the users of etcd's API by the records of their groups. */

import type { Access } from "../../access/access.ts";
import { ApiError } from "../../../../group/base/errors.ts";
import { logAccess } from "../../../../group/base/log.ts";
import { type LookupContext, RecordCache } from "../record-cache.ts";
import { StoreClient } from "../../store.ts";
import type { Target } from "../../../../group/base/target.ts";
import { digestOf, matchesSecret } from "../../access/secret.ts";
import { checkPassword, tagOf, type UserToken, writeUserToken } from "./password.ts";
import { accessOfUser, type GroupUsers, type KeyRights, rightsOfRoles, scopeOfUser, type User } from "./user-record.ts";
import { findUsers } from "./user-store.ts";

/**
 * Before a user is refused, the isolate reads the record again unless its copy is younger than this. The user may have
 * been added a moment ago.
 */
const refusalAgeMs = 1000;

/** The most memory for the cached rights of recent callers. An open request counts the rights that it uses itself. */
const maxRightsBytes = 4 * 1024 * 1024;

type FoundUsers = GroupUsers & { readonly epoch: number };

export class UserDirectory extends RecordCache<FoundUsers> {
  /**
   * The cached rights, by record and list of roles. Roles can have a thousand key ranges, so the requests of all users
   * with the same roles share one copy.
   */
  private rights = { bytes: 0, byRecord: new WeakMap<GroupUsers, Map<string, KeyRights>>() };

  protected override async readRecord(system: Target, group: string): Promise<FoundUsers | undefined> {
    const { users, epoch } = await findUsers(new StoreClient(this.cluster, system), group);
    return users && { ...users, epoch };
  }

  protected override bytesOf(users: GroupUsers): number {
    return 4 * JSON.stringify(users).length;
  }

  protected override equal(one: FoundUsers, other: FoundUsers): boolean {
    return JSON.stringify(one) === JSON.stringify(other);
  }

  /** The present users and roles of a group. Undefined if it never had any. */
  read(group: string, context: LookupContext): Promise<GroupUsers | undefined> {
    return this.get(group, context, 0);
  }

  /** Returns a token for the other calls, or undefined for a wrong name or password. */
  async authenticate(
    { users, tokenSalt }: GroupUsers,
    group: string,
    { name, password }: { readonly name: string; readonly password: string },
  ): Promise<string | undefined> {
    const secret = await checkPassword(password, users.find((user) => user.name === name)?.password ?? null);
    if (secret !== undefined) return writeUserToken({ name, secret, tag: await tagOf(name, tokenSalt) });
    logAccess({ event: "unauthorized", token: scopeOfUser(group, name), name, reason: "wrong_password" });
    return undefined;
  }

  /**
   * What a user may do at present. Throws `unauthorized` if the user was deleted, its password was changed or the group's users
   * were disabled, and another `ApiError` if the record can't be read.
   */
  async authorize({ name, secret, tag }: UserToken, group: string, context: LookupContext): Promise<Access> {
    const digest = await digestOf(secret);
    const accessIn = async (record: FoundUsers | undefined): Promise<Access | undefined> => {
      if (record?.enabled !== true || !matchesSecret(tag, await tagOf(name, record.tokenSalt))) return undefined;
      const user = record.users.find((one) => one.name === name);
      const isRight = matchesSecret(digest, user?.password?.sha256 ?? "");
      if (user === undefined || !isRight) return undefined;
      const rights = accessOfUser(group, user, this.rightsOf(user, record));
      return { ...rights, epochs: new Map(record.epoch > 0 ? [[group, record.epoch]] : []) };
    };
    const renew = (): Promise<Access> => check({ ...context, urlOfNew: undefined });
    const check = async (lookup: LookupContext): Promise<Access> => {
      const access =
        (await accessIn(await this.get(group, lookup))) ??
        (await accessIn(await this.get(group, lookup, refusalAgeMs)));
      if (access !== undefined) return { ...access, renew };
      logAccess({ event: "unauthorized", token: scopeOfUser(group, name), name, reason: "wrong_token" });
      throw new ApiError("unauthorized", "This token is invalid or has been revoked.");
    };
    return await check(context);
  }

  private rightsOf({ roles }: User, record: GroupUsers): KeyRights {
    const key = JSON.stringify(roles);
    const known = this.rights.byRecord.get(record)?.get(key);
    if (known !== undefined) return known;
    if (this.rights.bytes > maxRightsBytes) this.rights = { bytes: 0, byRecord: new WeakMap() };
    const [{ byRecord }, built] = [this.rights, rightsOfRoles(roles, record)];
    byRecord.getOrInsertComputed(record, () => new Map()).set(key, built);
    this.rights.bytes += built.memory.bytes;
    return built;
  }
}
