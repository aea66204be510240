/**
 * Recognizes the schedulers of libraries that can't run their jobs on time in a class that extends `Replicated`.
 *
 * Both would accept a job, and fail when no caller is left to see it. `agents` 0.33 starts a timer around each job,
 * which an alarm may not. `@cloudflare/actors` 0.0.1 relies on a new instance to run overdue jobs, and otherwise
 * replaces their alarm with a later one. So the statement that stores a job is refused.
 */

const packages: Readonly<Record<string, string>> = { cf_agents_jobs: "agents", _actor_alarms: "@cloudflare/actors" };
const ofJobs = /^\s*(INSERT (?:OR \w+ )?INTO|CREATE TABLE IF NOT EXISTS) (cf_agents_jobs|_actor_alarms)\b/;

/**
 * Returns why this SQL is refused, or null. A method that creates the table is refused too, because a class with
 * hooks would get the advice to use `onCreate`, which would not help.
 */
export function schedulerRefusal(text: string, mayCreate: (table: string) => boolean): string | null {
  const [, verb, table] = ofJobs.exec(text) ?? [];
  if (verb === undefined || table === undefined || (verb.startsWith("CREATE") && mayCreate(table))) return null;
  return (
    `The scheduler of ${packages[table]} can't run its jobs on time in a class that extends Replicated. ` +
    "Use this.schedule(), or extend DurableObject and pass the class to replicate()."
  );
}
