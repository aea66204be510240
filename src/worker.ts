/** The Worker: the public API, the entrypoints for other Workers, and the class of the Durable Objects. */

import { createApp } from "./deployment/app.ts";
import { scheduled } from "./deployment/scheduled.ts";

export { KvNamespace } from "./binding/kv-namespace.ts";
export { Raft } from "./binding/entrypoint.ts";
export { KeyValueNode } from "./kv-node.ts";

export default Object.assign(createApp(), { scheduled });
