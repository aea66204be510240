/** The Worker of `raft-consumer.ts`, with clients over the binding `Raft` that all its requests share. */

import { env } from "cloudflare:workers";
import { connect } from "../../../src/client/index.ts";
import consumer from "./raft-consumer.ts";

type ConsumerEnv = Parameters<typeof consumer.fetch>[1];

const { RAFT, OTHER, WRONG } = env as unknown as ConsumerEnv & { readonly WRONG: Service };
const clients = { RAFT: connect(RAFT, { group: "connected" }), OTHER: connect(OTHER) };
let refusal = "";
try {
  connect(OTHER, { stream: true });
} catch (error) {
  refusal = String(error);
}

export default {
  async fetch(request: Request): Promise<Response> {
    if (request.url.endsWith("/count")) return Response.json(await clients.OTHER.increment("count"));
    if (request.url.endsWith("/stream")) return new Response(refusal);
    if (request.url.endsWith("/wrong")) return new Response(await connect(WRONG).getText("a").catch(String));
    return await consumer.fetch(request, clients as unknown as ConsumerEnv);
  },
};
