/** The shipped Worker with nodes that tests can crash and inspect through their stubs. */

import { content } from "../../harness/store-content.ts";
import { KeyValueNode as ShippedNode } from "../../../src/worker.ts";

export { default, KvNamespace, Raft } from "../../../src/worker.ts";

export class KeyValueNode extends ShippedNode {
  override async fetch(request: Request): Promise<Response> {
    switch (new URL(request.url).pathname) {
      case "/test/crash":
        // The instance loses its memory and all writes that were not yet durable.
        this.ctx.abort("crashed by a test");
        throw new Error("an aborted object continued");
      case "/test/content":
        return new Response([...content(this.ctx.storage.sql)].join("\n"));
      default:
        return super.fetch(request);
    }
  }
}
