/** The calls with which an operator looks at the nodes of a user's state machine, and chooses the right node of any group. */

/** `query` takes a query, and returns the result of the node's own state. `choose` takes a `ChoiceRequest`. */
export const disputePath = { query: "/query-node", choose: "/choose-node" } as const;

/** The chosen node must lead in this term. It keeps its state, and any other node gives up its own for a snapshot of it. */
export interface ChoiceRequest {
  readonly chosen: string;
  readonly term: number;
}
