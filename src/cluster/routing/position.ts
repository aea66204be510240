/** The position of a node when it responded. */

export type { Position } from "./node-call.ts";
