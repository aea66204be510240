/** A Worker that hosts the store and runs the due jobs. It needs `crons = ["0 * * * *", "* * * * *"]`. */

import { createApp, type Env, withCron } from "durable-raft";
import { connect } from "durable-raft/client";
import { queueOf } from "./queue.js";

export { KeyValueNode, KvNamespace, Raft } from "durable-raft";

const { runJobs } = queueOf(connect());

const worker = {
  fetch: createApp().fetch,
  // oxlint-disable-next-line no-console -- Replace the log line with your own work.
  scheduled: () => runJobs(async ({ payload }) => console.log(payload)),
} satisfies ExportedHandler<Env>;

// The hourly trigger makes the store's backups, and the other one runs the jobs.
export default withCron(worker, "0 * * * *");
