/** A Worker and its tests, which `vitest-plugin.test.ts` bundles and runs in Cloudflare's Vitest plugin. */

import { evictAllDurableObjects, runInDurableObject } from "cloudflare:test";
import { env } from "cloudflare:workers";
import { afterEach, expect, test, vi } from "vitest";
import { connect } from "../../../src/client/index.ts";
import { type EffectResult, Replicated, replicas } from "../../../src/index.ts";
import { advance, reset } from "../../../src/tools/local/testing-in-workerd.ts";
import type { Plain, Scheduled } from "./clock-worker.ts";

export * from "./clock-worker.ts";
export { default } from "./clock-worker.ts";

export class Paying extends Replicated {
  pay(): void {
    this.after({ fetch: "https://pay.example.com/", then: "paid" });
  }

  protected paid(result: EffectResult): void {
    this.ctx.storage.kv.put("state", result.ok ? "paid" : "given up");
  }

  state(): string {
    return this.ctx.storage.kv.get<string>("state") ?? "open";
  }
}

const bound = env as unknown as Record<"Scheduled" | "Waiting", DurableObjectNamespace<Scheduled>> & {
  readonly Paying: DurableObjectNamespace<Paying>;
  readonly Plain: DurableObjectNamespace<Plain>;
};
const [minute, day] = [60_000, 86_400_000];

export function defineTests(): void {
  afterEach(async () => {
    vi.restoreAllMocks();
    await reset();
  });

  test.each(["Scheduled", "Waiting", "Scheduled"] as const)("%s runs at each of its times", async (binding) => {
    const [object, startMs] = [replicas(bound[binding]).get("one"), Date.now()];
    await object.start(3 * day);
    if (binding === "Scheduled") await evictAllDurableObjects();
    await advance(10 * day);
    expect((await object.times()).map((timeMs) => Math.round((timeMs - startMs) / day))).toEqual([3, 6, 9]);
    expect(Math.round((Date.now() - startMs) / day)).toBe(10);
  });

  test("an effect is retried, and given up after its hour", async () => {
    const sent = vi.spyOn(globalThis, "fetch").mockImplementation(() => Promise.reject(new Error("down")));
    const object = replicas(bound.Paying).get("one");
    await object.pay();
    await advance(50 * minute);
    expect([await object.state(), sent.mock.calls.length > 10]).toEqual(["open", true]);
    await advance(11 * minute);
    expect(await object.state()).toBe("given up");
  });

  test("a key expires, and the alarms of the platform keep their delays", async () => {
    await connect().put("trial", "active", { ttlMs: 30 * day });
    await advance(30 * day - minute);
    expect(await connect().getText("trial")).toBe("active");
    await advance(minute);
    expect(await connect().getText("trial")).toBeNull();
    const plain = bound.Plain.getByName("one");
    await plain.start(50);
    await expect.poll(() => plain.times(), { timeout: 60_000 }).not.toHaveLength(0);
    await runInDurableObject(plain, (_, ctx) => ctx.abort()).catch(() => undefined);
  });
}
