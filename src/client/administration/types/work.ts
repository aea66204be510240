/** The types of `RaftAdmin` for the effects, the schedules and the alarm of a replicated object. */

import type { CallOptions } from "../../transport/http.ts";

/** An effect, a schedule or the alarm. */
export interface WorkEntry {
  readonly id: string;
  readonly kind: "effect" | "schedule" | "alarm";
  /** Such as `fetch https://pay.example.com`, `queue ORDERS`, `object CART/u1`, `method release` or `alarm`. */
  readonly target: string;
  readonly lane: string | null;
  /** A `waiting` effect is behind an earlier one. A `failing` item is retried, and one that is `set_aside` is not. */
  readonly state: "pending" | "waiting" | "failing" | "set_aside";
  /** When the effect was recorded, or when the method is first due. Null if the effect was stored without that time. */
  readonly since: string | null;
  /** The number of failed attempts. */
  readonly attempts: number;
  readonly failing_since: string | null;
  /** The error of the last attempt. */
  readonly error: string | null;
  /** Null if the item is waiting or set aside. */
  readonly next_attempt: string | null;
  /** The number of effects that wait behind it. */
  readonly behind: number;
  /** With the option `details`: the request or the arguments as JSON, cut after 2,000 characters. */
  readonly details?: string;
}

export interface WorkEntryOptions extends CallOptions {
  /** Lists only the items that are failing or set aside. */
  readonly failing?: boolean | undefined;
  readonly target?: string | undefined;
  readonly id?: string | undefined;
  /** Adds URLs, headers, bodies and arguments. The values of `secretHeaders` are never shown. */
  readonly details?: boolean | undefined;
  /** The field `next` of the previous page. */
  readonly after?: string | undefined;
  /** Default 100, at most 1,000. */
  readonly limit?: number | undefined;
}

export interface WorkEntryPage {
  readonly group: string;
  readonly items: readonly WorkEntry[];
  /** Null on the last page. An earlier page can be short or empty. */
  readonly next: string | null;
}

/** Has exactly one of `id`, `target` and `all`. */
export interface WorkChoice extends CallOptions {
  readonly id?: string | undefined;
  /** Selects the items of this target that are failing or set aside. */
  readonly target?: string | undefined;
  /** Selects those of all targets. */
  readonly all?: boolean | undefined;
}

export interface WorkChange {
  readonly group: string;
  /** The number of changed items. */
  readonly count: number;
}
