/** The store: its HTTP API and console, its backups, and the entrypoints for your application. */

import { scheduled, withMount } from "durable-raft";
import { consoleFiles } from "durable-raft/console";

export { KeyValueNode, KvNamespace, Raft } from "durable-raft";

export default withMount({ scheduled }, "/", { console: consoleFiles });
