/** Repeats a call with a bounded concurrency. */

/** Calls `work` so many times, at most `width` at once. */
export async function repeat(count: number, width: number, work: () => Promise<unknown>): Promise<void> {
  let left = count;
  const loop = async (): Promise<void> => {
    while (left-- > 0) await work();
  };
  await Promise.all(Array.from({ length: width }, loop));
}
