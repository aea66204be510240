/** A Worker whose shop charges orders at a provider, for `bench-work.ts`. */

import { Replicated, replicas, withMount } from "../../src/index.ts";

interface Env {
  readonly SHOP: DurableObjectNamespace<Shop>;
  readonly PROVIDER: string;
}

export class Shop extends Replicated<Env> {
  order(count: number, hasLanes: boolean): void {
    for (let order = 0; order < count; order += 1) {
      // oxlint-disable-next-line unicorn/no-thenable -- it names a method
      const options = { then: ["charged", order] as const, ...(hasLanes && { lane: order }) };
      this.after({ fetch: this.env.PROVIDER, method: "POST", body: String(order), ...options });
    }
  }

  protected charged(): void {}
}

export default withMount(
  {
    async fetch(request: Request, env: Env): Promise<Response> {
      const { name, count, hasLanes } = await request.json<{ name: string; count: number; hasLanes: boolean }>();
      await replicas(env.SHOP).get(name).order(count, hasLanes);
      return new Response();
    },
  },
  "/raft",
);
