/**
 * One plain Durable Object, which the live page shows beside the group.
 *
 * The page of the local console writes to both, so that a visitor can stop this object and a node of the group, and
 * compare what happens.
 */

import { DurableObject } from "cloudflare:workers";
import { stage } from "./stage.ts";

export class PlainObject extends DurableObject {
  override async fetch(request: Request): Promise<Response> {
    // An object whose machine or region has failed gives no answer.
    if (stage.isPlainObjectStopped) return new Response(null, { status: 503 });
    await this.ctx.storage.put("value", await request.text());
    return new Response(null, { status: 204 });
  }
}
