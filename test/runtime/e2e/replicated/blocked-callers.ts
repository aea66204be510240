/** Plain objects that call a replicated one while their input gates are closed. */

import { DurableObject } from "cloudflare:workers";
import { replicas } from "../../../../src/classes/caller/replicas.ts";
import { Replicated } from "../../../../src/classes/replicated.ts";

export { KeyValueNode } from "../../../../src/store/node.ts";

interface Bindings {
  readonly ECHO: DurableObjectNamespace<Echo>;
  readonly CALLER: DurableObjectNamespace<Caller>;
}

export class Echo extends Replicated {
  echo(value: number): number {
    return value;
  }
}

export class Caller extends DurableObject<Bindings> {
  call(value: number): Promise<number> {
    return this.ctx.blockConcurrencyWhile(() => replicas(this.env.ECHO).get("one").echo(value));
  }
}

// oxlint-disable-next-line import/no-default-export -- the entry of a Worker
export default {
  async fetch(_: Request, { CALLER, ECHO }: Bindings): Promise<Response> {
    await replicas(ECHO).get("one").echo(0);
    return Response.json(await Promise.all([1, 2, 3, 4, 5, 6].map((at) => CALLER.getByName(`${at}`).call(at))));
  },
};
