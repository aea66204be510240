/** A Worker that holds locks, permits and `once` in its requests, with no code for visitors that leave. */

import { connect, type RaftBinding } from "../../../src/client/index.ts";
import type { Env } from "../../../src/support/settings/env.ts";
import { createApp } from "../../../src/index.ts";

export { KeyValueNode, Raft } from "../../../src/index.ts";

const store = createApp();
/** So long that no place ends by itself while a test waits. */
const ttlMs = 600_000;

export default {
  async fetch(request, env, ctx): Promise<Response> {
    const [, call = "", name = ""] = new URL(request.url).pathname.split("/");
    if (!["lock", "permit", "once"].includes(call)) return await store.fetch(request, env, ctx);
    const raft = connect(env.RAFT, { timeoutMs: 120_000 });
    const work = async (): Promise<void> => {
      await raft.put(`${call}/${name}`, "begun");
      await scheduler.wait(2000);
      await raft.put(`${call}/${name}`, "ended");
    };
    if (call === "lock") await raft.withLock(name, { ttlMs }, work);
    else if (call === "permit") await raft.withPermit(name, { slots: 2, ttlMs }, work);
    else await raft.once(name, work);
    return new Response("done");
  },
} satisfies ExportedHandler<Env & { readonly RAFT: RaftBinding }>;
