/** A seed that finds each mutant, if the first one does not. `npm run mutants -- --of system --record` writes them. */

export const mutantSeeds: Readonly<Record<string, number>> = {
  "the one voter of a new group founds it without a look at other nodes": 3,
  "two callers of a bundle get each other's answers": 4,
  "a repair puts a second voter into a region": 3,
  "a quorum read takes the first answer": 31,
  "a quiescent node takes itself for up to date, whatever the next in line relies on": 47,
  "a quiescent group looks for no member that waits to be promoted": 58,
};
