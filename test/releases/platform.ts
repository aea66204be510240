/** What a whole Worker imports from its runtime, as far as a node needs it in Node.js. */

export {
  DurableObject,
  DurableObject as RpcTarget,
  DurableObject as WorkerEntrypoint,
  env,
  waitUntil,
} from "../simulation/fuzz/durable-object.ts";
