/** A seed that finds each mutant, if the first one does not. `npm run mutants -- --of replicated --record` writes them. */

export const mutantSeeds: Readonly<Record<string, number>> = {
  "an instance outlives a snapshot": 2,
  "a read meets the fields of a call that is not applied yet": 3,
  "a dropped instance writes as if it were the next one": 2,
  "only the leader's memory has the result of a call that has waited": 4,
  "an effect is made when a method asks for it, before its call has taken effect": 8,
  "code without an async context counts as code of the present instance": 2,
  "an instance outlives a restore": 3,
  "methods see the clock of their node alone, and not the object's time": 3,
  "only the node's memory knows when a scheduled method is due": 2,
  "a new leader leaves effects to the one before": 2,
};
