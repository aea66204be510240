/** Lists the optional parts of a state machine. */

import type { CacheHooks } from "./cache.ts";
import type { CapacityHooks } from "./capacity.ts";
import type { LeadershipHooks } from "./leadership.ts";
import type { LoadHooks } from "./load.ts";
import type { PredictionHooks } from "./prediction.ts";
import type { PreparationHooks } from "./preparation.ts";
import type { RecoveryHooks } from "./recovery.ts";
import type { StreamHooks } from "./streams.ts";
import type { TableHooks } from "./tables.ts";
import type { TimerHooks } from "./timers.ts";
import type { VersionHooks } from "./versions.ts";

/** All optional members of a `StateMachine`, in parts by their purpose. Most state machines need none. */
export interface StateMachineHooks
  extends
    TimerHooks,
    StreamHooks,
    VersionHooks,
    RecoveryHooks,
    TableHooks,
    CapacityHooks,
    CacheHooks,
    LoadHooks,
    LeadershipHooks,
    PredictionHooks,
    PreparationHooks {}
