/** The wrappers of a local cluster. */

export { isNodeClass } from "../emulation.ts";
export { withLocalStore } from "./local-store.ts";
export { liveNode as wrapNode, wrapLiveClasses as wrapReplicatedClasses } from "./node.ts";
export { PlainObject } from "./plain-object.ts";
export { liveWorker as wrapWorker } from "./worker.ts";
