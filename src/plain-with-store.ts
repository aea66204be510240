/** The main export with plain wrapped classes, for the tests of a Worker that also has the store. */

export * from "./index.ts";
export { movable, replicas, replicate } from "./plain.ts";
