/** How long tests wait for what must happen: a limit for what hangs, not for what is slow on a busy machine. */
export const patience = { timeout: 20_000, interval: 10 };
