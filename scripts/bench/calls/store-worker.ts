/** Calls the store through the client, and serves its HTTP API. */

import { connect } from "../../../src/client/index.ts";
import { createApp } from "../../../src/index.ts";
import { metered } from "./meter.ts";

export { KeyValueNode, Raft } from "../../../src/index.ts";
export { Meter } from "./meter.ts";

export default metered<Parameters<ReturnType<typeof createApp>["fetch"]>[1]>(
  {
    write: ({ name }) => connect({ group: name }).put("counter", "1"),
    read: ({ name }) => connect({ group: name }).getText("counter"),
  },
  createApp().fetch,
);
