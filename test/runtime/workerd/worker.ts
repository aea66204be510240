/** The Worker under test: the shipped one, nodes that apply faults, and the objects of the output gate's test. */

export { Cart } from "./cart.ts";
export { Cart as ShoppingCart, ChatRoom, Counter, Limit } from "../../../docs/examples/src/worker.ts";
export { Gate, Gateless, Sink } from "./gate-objects.ts";
export { Moving } from "./moving.ts";
export { Notes, OldNotes, PortedNotes, WrappedNotes } from "./movable-objects.ts";
export { Habits } from "./habits.ts";
export { KeyValueNode } from "./faulty-node.ts";
export { Lab } from "./lab.ts";
export { NumberNode } from "./number-node.ts";
export { Room } from "./room.ts";
export { Shop } from "./shop.ts";
export { TimerNode } from "./timer-node.ts";
export { Ported, Queueing, Unawaiting, WithDrizzle, WithFetch, WithKysely } from "./orms.ts";
export { default, KvNamespace, Raft } from "../../../src/worker.ts";
