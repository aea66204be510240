/** The contract of fuzz targets: each generates inputs, sends them, and checks the result. */

import type * as fc from "fast-check";

/**
 * `undone`: the input contradicts the protocol, and the node restarts from its earlier state. `unsent`: no client could
 * send the input.
 */
export type Outcome = "refused" | "accepted" | "undone" | "unsent";

export interface FuzzTarget {
  readonly name: string;
  /** Its share of all inputs, relative to the weights of the others. */
  readonly weight: number;
  /** The number of inputs that one session takes in sequence. */
  readonly inputsPerSession: number;
  open(): Promise<FuzzSession>;
}

/** An instance of the target with its own state. */
export interface FuzzSession<Input = unknown> {
  readonly inputs: fc.Arbitrary<Input>;
  /** Sends one input. Throws if a promise is broken. */
  take(input: Input): Promise<Outcome>;
  /** Checks the state after many inputs. */
  check(): Promise<void>;
  close(): void;
}
