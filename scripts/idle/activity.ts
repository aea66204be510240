/** The counters of an object's activity, and the path to read them. */

/** Activity of an object since its isolate started, across evictions from memory. */
export interface Activity {
  /** Requests to the object, except those for these counters. */
  requests: number;
  /** Calls to other objects. */
  calls: number;
  alarmsSet: number;
  alarmsFired: number;
  /** How many alarms are set now. */
  alarmsPending: number;
}

/** The sum of what many objects have done. */
export function sumOf(activities: Iterable<Activity>): Activity {
  const sum: Activity = { requests: 0, calls: 0, alarmsSet: 0, alarmsFired: 0, alarmsPending: 0 };
  for (const activity of activities) {
    for (const name of Object.keys(sum) as (keyof Activity)[]) sum[name] += activity[name];
  }
  return sum;
}

/** Returns the counters without changing them. */
export const activityPath = "/activity";
