/** The shipped Worker with the routes of the live page, for the console's tests and screenshots. */

import { wrapNode, wrapWorker } from "../../../src/tools/emulator/live/index.ts";
import worker, { KeyValueNode as ShippedNode } from "../../../src/worker.ts";

export { PlainObject } from "../../../src/tools/emulator/live/index.ts";

export const KeyValueNode = wrapNode(ShippedNode);

export default wrapWorker({ worker, classes: { RAFT_NODE: ShippedNode } });
