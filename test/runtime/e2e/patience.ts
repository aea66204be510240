/** How long these tests wait for what must happen: a limit for what hangs, even on a machine that is ten times slower. */
export const patience = { timeout: 120_000, interval: 25 };
