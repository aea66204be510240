/** Describes the work that a replicated object has promised: its effects, its schedules and its alarm. */

export const workKinds = ["effect", "schedule", "alarm"] as const;
export const workStates = ["pending", "waiting", "failing", "set_aside"] as const;

/** An effect, a schedule or the alarm. Times are in milliseconds since 1970. */
export interface WorkItem {
  /** What `after` or `schedule` has returned, as text. Each setting of the alarm has an id of its own. */
  readonly id: string;
  readonly kind: "effect" | "schedule" | "alarm";
  /** Such as `fetch https://pay.example.com`, `queue ORDERS`, `object CART/u1`, `method release` or `alarm`. */
  readonly target: string;
  readonly lane: string | null;
  /** A `waiting` effect is behind an earlier one. A `failing` item is retried, and one that is `set_aside` is not. */
  readonly state: "pending" | "waiting" | "failing" | "set_aside";
  /** When the effect was recorded, or when the method is first due. Null if the effect was stored without that time. */
  readonly sinceMs: number | null;
  /** The number of failed attempts. */
  readonly attempts: number;
  readonly failingSinceMs: number | null;
  /** The error of the last attempt. */
  readonly error: string | null;
  /** The time of the next attempt. Null if the item is waiting or set aside. */
  readonly nextMs: number | null;
  /** The number of effects that wait behind it. */
  readonly behind: number;
  /** With the option `details`: the request or the arguments as JSON, cut after 2,000 characters. */
  readonly details?: string;
}

export interface WorkListOptions {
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

export interface WorkPage {
  readonly items: readonly WorkItem[];
  /** Null on the last page. An earlier page can be short or empty. */
  readonly next: string | null;
}

/** Has exactly one of `id`, `target` and `all`. */
export interface WorkSelection {
  readonly id?: string | undefined;
  /** Selects the items of this target that are failing or set aside. */
  readonly target?: string | undefined;
  /** Selects those of all targets. */
  readonly all?: boolean | undefined;
  /** With `target` or `all`, also cancels the items that have not failed. */
  readonly pending?: boolean | undefined;
}

/** A summary of an object's failing work. Above 100 failing items, its counts can be 10 seconds old. */
export interface FailingWork {
  /** The number of items that have failed and are retried. */
  readonly failing: number;
  readonly setAside: number;
  /** The number of effects that wait behind the failing ones. */
  readonly waiting: number;
  /** This field and the following ones describe the item that has failed for the longest time. */
  readonly kind: WorkItem["kind"];
  readonly target: string;
  /** When it first failed, in milliseconds since 1970. */
  readonly sinceMs: number;
  readonly error: string;
}
