/** The parts that a whole simulation shares. */

import type { StateMachine } from "../../../src/node/state-machine.ts";
import type { NodeStorage } from "../../../src/node/storage/storage.ts";
import type { Checks } from "./check/checks.ts";
import type { Network } from "./network.ts";
import type { OutputGate } from "./output-gate.ts";
import type { Random } from "./random.ts";
import type { Rhythm } from "./search/rhythm.ts";
import type { Settings } from "./settings.ts";
import type { StoreLanguage } from "./store/language.ts";
import type { World } from "./world.ts";

/** Separate random streams. An additional draw from one does not change the others. */
export interface Streams {
  readonly nodes: Random;
  readonly network: Random;
  readonly disks: Random;
  readonly alarms: Random;
  readonly gates: Random;
  readonly clients: Random;
  readonly faults: Random;
  readonly suspicions: Random;
  readonly search: Random;
}

/** Mutants around the code under test. Each may wrap an object that a node receives. */
export interface Tampering {
  readonly storage?: (storage: NodeStorage) => NodeStorage;
  readonly machine?: (machine: StateMachine) => StateMachine;
  /** The only voter of a new group does not check whether the group exists. */
  readonly foundsBlindly?: boolean;
  readonly gate?: (gate: OutputGate) => OutputGate;
}

export interface Setup {
  readonly settings: Settings;
  readonly tampering: Tampering;
  readonly world: World;
  readonly random: Streams;
  readonly network: Network;
  readonly checks: Checks;
  readonly language: StoreLanguage;
  /** Null if clients send requests all the time. */
  readonly rhythm: Rhythm | null;
}
