/** What a state machine shows in its node's status. */

/** A scheduled method or the alarm of a replicated class that has thrown, and waits for its retry. */
export type FailingSchedule = {
  readonly method: string;
  /** What `unschedule` takes. Missing for the alarm. */
  readonly id?: number;
  /** When it was first due, in milliseconds since 1970. */
  readonly sinceMs: number;
};

/** Something that a replicated class is not allowed to do, and of which no caller got the error. */
export interface UnseenRefusal {
  /** Empty for work outside of a call. */
  readonly method: string;
  readonly reason: string;
  /** In milliseconds since 1970. */
  readonly atMs: number;
}
