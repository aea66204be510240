/** The advice that ends each refusal of a large value. */

/**
 * The text says itself to which values it applies, because a request that is too long as a whole gets it too. The
 * upload of a file of 25 MiB, for example, is refused in that way.
 */
export const largeValueAdvice = "For a value above 1 MiB, use R2: see docs/build/recipes.md#keep-large-files-in-r2.";
