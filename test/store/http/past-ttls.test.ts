/** A key that is put back has the TTL that it had, however quiet the store was. */

import { expect, test } from "vitest";
import { Random } from "../../simulation/core/random.ts";
import { TestClient } from "./client.ts";

const ttlMs = 60_000;

test.each(Array.from({ length: 24 }, (_, seed) => seed))(
  "a key returns with the TTL that it had: seed %d",
  async (seed) => {
    const [random, client] = [new Random(seed), new TestClient()];
    const revisionOf = async (write: Promise<Response>): Promise<number> =>
      (await (await write).json<{ revision: number }>()).revision;
    const written = await revisionOf(client.put(`/v1/kv/f/a?ttl=${ttlMs}ms`, "1"));
    const [ending, isCopy] = [(["deleted", "replaced", "expired"] as const)[seed % 3], seed % 2 === 0];
    let ageMs = 0;
    const wait = (ms: number): void => {
      client.nodes.group("default").tick(ms);
      ageMs += ms;
    };
    for (let others = random.below(3); others > 0; others -= 1) {
      wait(1000 * random.below(15));
      await client.put("/v1/kv/other", "1");
    }
    wait(ending === "expired" ? ttlMs : 3000 + 1000 * random.below(20));
    const leftMs = ending === "expired" ? ttlMs : ttlMs - ageMs;
    const ended = await revisionOf(
      ending === "deleted"
        ? client.delete("/v1/kv/f/a")
        : client.put(`/v1/kv/${ending === "replaced" ? "f/a" : "other"}`, "2"),
    );
    wait(1000 * random.below(100));

    const body = JSON.stringify({ prefix: "f/", to: "f/", revision: ended - 1, existing: "replace" });
    const response = await (isCopy && ending !== "expired"
      ? client.send("POST", "/v1/copy", { body, headers: { "content-type": "application/json" } })
      : client.send("POST", `/v1/kv/f/a?revert=${written}`));
    expect(response.ok).toBe(true);
    const lease = (await client.get("/v1/kv/f/a")).headers.get("x-raft-lease");
    const { granted_ttl_ms: grantedMs } = await (
      await client.get(`/v1/leases/${lease}`)
    ).json<{ granted_ttl_ms: number }>();
    expect(Math.abs(grantedMs - leftMs)).toBeLessThan(1000);
  },
);
