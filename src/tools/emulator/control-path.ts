/**
 * Names the path below which a local cluster has its own routes.
 *
 * A local cluster adds routes to the user's Worker, by which the console and tests watch nodes and cause faults.
 */

/** The tools and the console call the routes here, where no application has any. */
export const controlPath = "/_durable-raft/";

/** An element of the response to `POST used-groups`. */
export interface UsedGroup {
  readonly binding: string;
  readonly group: string;
  /** Whether it is the group of a replicated object, as opposed to one of the store or of a state machine. */
  readonly isObject: boolean;
}
