/** Removes the listeners that a command of raftctl keeps until the end of its process, which here runs many commands. */

import { beforeEach } from "vitest";

beforeEach(() => {
  const before = (["SIGINT", "SIGTERM", "SIGHUP"] as const).map((name) => [name, process.listeners(name)] as const);
  return () => {
    for (const [name, kept] of before) {
      for (const listener of process.listeners(name)) if (!kept.includes(listener)) process.off(name, listener);
    }
  };
});
