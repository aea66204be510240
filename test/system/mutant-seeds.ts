/** A seed that finds each mutant, if the first one does not. `npm run mutants -- --of system --record` writes them. */

export const mutantSeeds: Readonly<Record<string, number>> = {};
