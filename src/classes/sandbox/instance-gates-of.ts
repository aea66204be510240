/** Finds the gates of an instance whose class may wait. */

import { gatesOf } from "./gates.ts";
import type { InstanceGates } from "../wrapped/instance-gates.ts";
import type { Instance } from "../instance/instances.ts";

/** Undefined for any other class. Only `InstanceGates` attaches itself as the gates of an instance. */
export function instanceGatesOf(instance: Instance | null): InstanceGates | undefined {
  return gatesOf(instance ?? undefined) as InstanceGates | undefined;
}
