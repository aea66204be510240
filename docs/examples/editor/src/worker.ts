/** Replicates the shared document. Only this file knows about durable-raft. */

import { replicas, replicate } from "durable-raft";
import { routePartykitRequest } from "partyserver";
import { PlainDocument } from "./document.ts";

export class Document extends replicate(PlainDocument) {}

export default {
  async fetch(request, env) {
    const response = await routePartykitRequest(request, { DOCUMENT: replicas(env.DOCUMENT) });
    return response ?? new Response("Not found", { status: 404 });
  },
} satisfies ExportedHandler<{ DOCUMENT: DurableObjectNamespace<Document> }>;
