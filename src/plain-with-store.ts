/**
 * The main export with plain wrapped classes, for the tests of a Worker that also has the store.
 *
 * `plain.ts` lets existing tests use a wrapped class as an ordinary Durable Object, but it has none of the other
 * exports. A test runner uses this module instead if the Worker needs those too. The three named exports replace the
 * ones of `index.ts`.
 */

export * from "./index.ts";
export { movable, replicas, replicate } from "./plain.ts";
