/** The list of all fuzz targets. */

import type { FuzzTarget } from "./fuzz-target.ts";
import { etcdTarget } from "./etcd-target.ts";
import { framesTarget } from "./frames-target.ts";
import { internalTarget } from "./internal-target.ts";
import { coordinationTarget, restTarget } from "./rest-target.ts";
import { snapshotTarget } from "./snapshot-target.ts";
import { streamTarget } from "./stream-target.ts";

export const targets: readonly FuzzTarget[] = [
  framesTarget,
  snapshotTarget,
  internalTarget,
  restTarget,
  coordinationTarget,
  streamTarget,
  etcdTarget,
];
