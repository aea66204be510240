/** As `worker.ts`, under the rules of Cloudflare's network. */

import { wrapNode, wrapWorker } from "../../src/tools/emulator/network/worker.ts";
import worker, { KeyValueNode as ShippedNode } from "../../src/worker.ts";

export { PlainObject } from "../../src/tools/emulator/network/worker.ts";

export const KeyValueNode = wrapNode(ShippedNode);

export default wrapWorker({ worker, classes: { RAFT_NODE: ShippedNode }, isShipped: true });
