/** The error that ends an instance in the middle of its work. */

export class SimulatedCrash extends Error {
  override readonly name = "SimulatedCrash";
}
