/** The bodies of `internalPath.diagnose`, with which an administrator measures or restarts a node. */

export type DiagnosisRequest =
  /** Responds at once. The padding only makes the call larger. */
  | { readonly step: "echo"; readonly padding?: string }
  /** Responds after the platform has confirmed a write. */
  | { readonly step: "commit" }
  /** Responds after a pause, with the number of such calls of this node, or of Workers, that were open when it arrived. */
  | { readonly step: "hold"; readonly from?: string }
  /** A follower makes four such calls to its leader, and responds with the highest number. Other nodes respond without one. */
  | { readonly step: "relay" }
  /** Responds with whether a timer has fired during a chain of other timers, and with the probes of the runtime. */
  | { readonly step: "timers" }
  /** Ends the instance without a response if it has this incarnation, so a late call restarts no later one. */
  | { readonly step: "restart"; readonly incarnation: number };

export interface DiagnosisAnswer {
  /** Rises with each start of the node. */
  readonly incarnation: number;
  /** The object's wall clock when the call arrived. */
  readonly clockMs: number;
  /** The error of that clock that leases allow for. */
  readonly clockMarginMs: number;
  readonly openCalls?: number;
  readonly hasTimerFired?: boolean;
  readonly blockEndsLater?: boolean;
  readonly movedRowCountsOnce?: boolean | null;
}
