/** The store: its HTTP API and console, its backups, and the entrypoints for other Workers. */

import { createApp, scheduled } from "durable-raft";

export { KeyValueNode, KvNamespace, Raft } from "durable-raft";

export default { fetch: createApp().fetch, scheduled };
