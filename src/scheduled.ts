/** Handles the cron triggers of a Worker that serves the store. */

import { finishDeletions, registerUnlisted } from "./app.ts";
import { runBackups } from "./backup/schedule.ts";
import type { Env } from "./env.ts";

/** Completes the deletions and registrations of groups, and makes the backups of the plan. */
export const scheduled: ExportedHandlerScheduledHandler<Env> = async (_, env) => {
  // The next trigger tries again.
  await finishDeletions(env).catch(() => undefined);
  await registerUnlisted(env).catch(() => undefined);
  await runBackups(env);
};
