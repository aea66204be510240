/** Describes the bodies and responses that a test asks for. */

export const bodyKinds = [
  "none",
  "text",
  "bytes",
  "blob",
  "fixed",
  "arrays",
  "buffers",
  "views",
  "strings",
  "slow",
] as const;

export interface BodyPlan {
  readonly kind: (typeof bodyKinds)[number];
  readonly length: number;
}

/** How the receiver of a body reads it. */
export const readings = [
  "text",
  "arrayBuffer",
  "bytes",
  "blob",
  "reader",
  "byob",
  "clone",
  "r2",
  "r2 of a clone",
] as const;
export type Reading = (typeof readings)[number];

export interface ResponsePlan {
  readonly status: number;
  readonly statusText?: string | undefined;
  readonly body: BodyPlan;
  readonly encoding: "none" | "gzip" | "gzip by the class" | "br" | "unknown";
  readonly waits: boolean;
  /** The status with which the first request is sent on, and whether to another origin. */
  readonly redirect: readonly [number, boolean] | null;
  readonly reading: Reading;
}
