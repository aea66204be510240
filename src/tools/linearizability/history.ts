/** The requests and responses of concurrent clients, with their times. */

export interface Operation<Call, Answer> {
  readonly client: string;
  readonly call: Call;
  readonly invokedAtMs: number;
  /** Null if the outcome is unknown: the operation may have taken effect at any later time, or never. */
  readonly completion: Completion<Answer> | null;
}

export interface Completion<Answer> {
  readonly atMs: number;
  readonly answer: Answer;
}

/** Returns the history as it was known at a time: without later operations, and with unknown outcomes for open ones. */
export function historyUntil<Call, Answer>(
  operations: readonly Operation<Call, Answer>[],
  atMs: number,
): Operation<Call, Answer>[] {
  return operations
    .filter(({ invokedAtMs }) => invokedAtMs <= atMs)
    .map((operation) => {
      const { completion } = operation;
      return completion === null || completion.atMs <= atMs ? operation : { ...operation, completion: null };
    });
}
