/** A broken promise to a client, which fails a run. */

/** The promises that each run checks. */
export type Promised =
  | "a definite answer stays true"
  | "what was acknowledged is there"
  | "once means once"
  | "linearizable"
  | "a condition protects what was seen"
  | "a watch misses nothing"
  | "a lock has one holder"
  | "tokens and leases are given once"
  | "a lease ends, and never early"
  | "permits do not exceed their slots"
  | "transactions are serializable"
  | "a limit admits at most its maximum"
  | "a refusal has a cause"
  | "all callers share one result"
  | "an error has a cause"
  | "a majority serves"
  | "work leaves the clock running"
  | "the next in line gets its turn"
  | "every request is answered"
  | "members are as they were told"
  | "one group of one name"
  | "a deleted group stays deleted"
  | "a group recovers from faults"
  | "a group repairs itself"
  | "a repair keeps the fault tolerance"
  | "a repair replaces only missing nodes"
  | "a repair yields to an operator"
  | "a repair ends"
  | "a node is created in its region"
  | "replicas are equal"
  | "a node stays whole";

export class Breach extends Error {
  override readonly name = "Breach";
  readonly promised: Promised;

  constructor(promised: Promised, message: string) {
    super(`${promised}: ${message}`);
    this.promised = promised;
  }
}

/** Throws a `Breach` unless the condition holds. */
export function demand(condition: boolean, promised: Promised, message: () => string): asserts condition {
  if (!condition) throw new Breach(promised, message());
}
