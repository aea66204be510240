/** Finds the life of an instance whose class may wait. */

import { gatesOf } from "./gates.ts";
import type { Life } from "../wrapped/life.ts";
import type { Instance } from "../instance/instances.ts";

/** Undefined for any other class. Only a `Life` attaches itself as the gates of an instance. */
export function lifeOf(instance: Instance | null): Life | undefined {
  return gatesOf(instance ?? undefined) as Life | undefined;
}
