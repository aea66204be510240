/** The advice that ends each refusal of a large value. */

/** It names its own condition, because a request that is too long as a whole gets it too: a file of 25 MiB ends there. */
export const largeValueAdvice = "For a value above 1 MiB, use R2: see docs/build/recipes.md#keep-large-files-in-r2.";
