/** Calls the store through the client, and serves its HTTP API. */

import { connect } from "../../../src/client/index.ts";
import { createApp } from "../../../src/index.ts";
import { metered } from "./meter.ts";

export { KeyValueNode, Raft } from "../../../src/index.ts";
export { Meter } from "./meter.ts";

export default metered<Parameters<ReturnType<typeof createApp>["fetch"]>[1]>(
  {
    write: ({ name }) => connect({ group: name }).put("counter", "1"),
    async mixed({ name, number }) {
      const [raft, key] = [connect({ group: name }), `item/${number}`];
      await raft.put(key, "1", { idempotencyKey: crypto.randomUUID(), ...(number % 2 === 0 && { ttlMs: 60_000 }) });
      await raft.update(`count/${number}`, () => number);
      await raft.list({ prefix: key, limit: 2 });
      if (number % 4 === 1) await raft.delete(key);
      if (number % 8 === 0) await raft.withLock(`lock/${number}`, () => raft.getText(key));
    },
    read: ({ name }) => connect({ group: name }).getText("counter"),
  },
  createApp().fetch,
);
