/** The parts of the module `cloudflare:workers` that the product uses. */

/** The Worker's own environment, for callers that name none. */
export const env = {};

/** A run in virtual time replaces this method. Other tests wait for all work themselves. */
export const currentRequest = { waitUntil(_work: Promise<unknown>): void {} };

export function waitUntil(work: Promise<unknown>): void {
  currentRequest.waitUntil(work);
}

export class DurableObject {
  readonly ctx: unknown;
  readonly env: unknown;

  constructor(ctx: unknown, given: unknown) {
    this.ctx = ctx;
    this.env = given;
  }
}

export const WorkerEntrypoint = DurableObject;

/** Tests call its methods directly. */
export class RpcTarget {
  declare readonly isTarget: true;
}
