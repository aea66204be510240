/** The types of `RaftAdmin` for tokens. */

import type { CallOptions } from "../../transport/http.ts";

export type TokenRole = "reader" | "writer" | "admin";

/** Null means no limit. */
export interface Quotas {
  readonly keys: number | null;
  readonly bytes: number | null;
  readonly requests_per_second: number | null;
}

/** The rights of the caller. `id` and `name` are null for the deployment's `API_TOKEN`. */
export interface Caller {
  readonly id: string | null;
  readonly name: string | null;
  readonly role: TokenRole;
  /** Names of groups, or prefixes of names followed by `*`. */
  readonly groups: readonly string[];
  /** The key prefixes that the token may use. Empty for all keys. */
  readonly prefixes: readonly string[];
  /** RFC 3339. Null if the token never expires. */
  readonly expires_at: string | null;
  readonly quotas: Quotas;
}

export interface Disconnection {
  /** After a change: the nodes and groups that may still have connections with lost rights. Repeat the call to end them. */
  readonly unreached?: readonly string[];
}

export interface Token extends Caller, Disconnection {
  readonly id: string;
  readonly name: string;
  /** When it was created, in RFC 3339. */
  readonly created_at: string;
  /** The admin that created it, unless that was `API_TOKEN`. */
  readonly created_by?: string;
  /** Groups that it could use until they were deleted. */
  readonly deleted_groups?: readonly string[];
  /** Set after a change to rights that are probably unintended. */
  readonly warning?: string;
}

export interface TokenWithSecret extends Token {
  /** The secret that clients send. The server does not store it, and never shows it again. */
  readonly token: string;
  /** After a rotation: the time at which the earlier secrets expire. */
  readonly earlier_until?: string;
}

/** A missing field stays unchanged. */
export interface TokenChange {
  readonly name?: string | undefined;
  readonly role?: TokenRole | undefined;
  /** Names of groups, or the beginnings of names followed by `*`. */
  readonly groups?: readonly string[];
  /** The key prefixes that the token may use, or `"all"`. */
  readonly prefixes?: readonly string[] | "all";
  /** A duration such as `30d`. */
  readonly ttl?: string;
  /** A time in RFC 3339 or `never`, in place of `ttl`. */
  readonly expires_at?: string | null;
  /** 0 removes a limit. */
  readonly quotas?: { readonly [Name in keyof Quotas]?: number | null | undefined } | undefined;
}

/** By default a token covers all keys of the client's group, has no quotas, and never expires. */
export interface NewToken extends TokenChange {
  readonly name: string;
  readonly role: TokenRole;
}

export interface DisconnectOptions extends CallOptions {
  /** Has no effect. Connections end whenever the token loses a right. */
  readonly disconnect?: boolean | undefined;
}

export interface RotateOptions extends DisconnectOptions {
  /** How long the earlier secrets stay valid. Default `1h`. */
  readonly overlap?: string | undefined;
}

export interface Revocation extends Disconnection {
  readonly id: string;
  readonly deleted: true;
}

export interface TokenPage {
  readonly tokens: readonly Token[];
  /** Pass it as `cursor` to get the next page. Null on the last page. */
  readonly cursor: string | null;
}

/** The number and size of the keys that a token may use, regardless of their author. */
export interface Usage {
  readonly group: string;
  readonly keys: number;
  readonly bytes: number;
  readonly quotas: Quotas;
  readonly revision: number;
}
