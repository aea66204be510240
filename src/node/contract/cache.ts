/** The memory of a state machine. */

/** For a state machine that keeps data in memory. */
export interface CacheHooks {
  /**
   * About how many bytes of memory this state machine could free. It is called often, so keep a count. All nodes of an isolate
   * share its memory.
   */
  cachedBytes?(): number;

  /**
   * Frees memory, down to about this many bytes. It runs between commands, in a transaction, and at other times on each node. So
   * it may write what it has deferred, but no result of a command or a query, and no digest, may depend on it.
   */
  trimCache?(maxBytes: number): void;

  /**
   * Whether an idle node should call `trimCache(0)`, because each start would otherwise repeat deferred work. It is called often.
   *
   * @param rules those of the committed entries (`StateMachine.rules`)
   */
  trimsWhenIdle?(rules: number): boolean;
}
