/** The Worker: the public API, the entrypoints for other Workers, and the class of the Durable Objects. */

import { createApp } from "./deployment/app.ts";
import { scheduled } from "./deployment/scheduled.ts";

export { KvNamespace } from "./store/binding/kv-namespace.ts";
export { Raft } from "./store/binding/entrypoint.ts";
export { KeyValueNode } from "./store/node.ts";

export default Object.assign(createApp(), { scheduled });
