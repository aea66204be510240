/** The parameters of a restore from the bucket. */

import type { Target } from "../../../group/base/target.ts";
import type { IdempotencyKey } from "../../service/idempotency.ts";
import type { WantedMoment } from "./restore-point.ts";
import type { RestoreOptions } from "./restore.ts";

export interface RestoreRequest {
  readonly from: Target;
  readonly into: Target;
  readonly wanted: WantedMoment;
  readonly choices: Omit<RestoreOptions, "once" | "name" | "system" | "signal" | "reserve" | "isRollback">;
  /** Whether it means the backups of a deleted group. */
  readonly former: boolean;
  /** Whether it may replace or delete values of the target that no backup has. */
  readonly acceptsLoss: boolean;
  /** Whether it is refused for a target that has its data and serves. */
  readonly ifBehind: boolean;
  /** Whether it may undo revocations and changes of tokens and users. */
  readonly revivesTokens: boolean;
  readonly once: IdempotencyKey | null;
  /** The parameters that a repetition must have too. */
  readonly identity: readonly (string | undefined)[];
}
