/** The Worker of `raft-consumer.ts`, which reaches the store with the client over a service binding instead. */

import { connect } from "../../../src/client/index.ts";
import { useClient } from "../../harness/client-scenario.ts";
import consumer from "./raft-consumer.ts";

interface ClientEnv {
  /** The HTTP API of the store. */
  readonly STORE: Fetcher;
}

export default {
  async fetch(request: Request, { STORE }: ClientEnv): Promise<Response> {
    const { pathname, searchParams } = new URL(request.url);
    if (pathname === "/scenario") {
      const raft = connect({ fetch: STORE, stream: searchParams.has("stream") });
      return Response.json(await useClient(raft, searchParams.get("scope") ?? "worker"));
    }
    // The client has the methods of the binding, so the consumer need not know the difference.
    const env = { RAFT: connect({ fetch: STORE, group: "client" }), OTHER: connect({ fetch: STORE, group: "other" }) };
    return await consumer.fetch(request, env as unknown as Parameters<typeof consumer.fetch>[1]);
  },
};
