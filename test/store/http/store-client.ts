/** Requests for watches, locks and elections to a Worker over fake nodes, with streams read event by event. */

import { ClusterClient } from "../../../src/group/client/cluster-client.ts";
import { StoreClient } from "../../../src/store/service/store.ts";
import type { Operation } from "../../../src/store/model/model.ts";
import { deleteOperation, oneKey, putOperation } from "../../../src/store/model/operations.ts";
import { EventReader } from "../../harness/event-reader.ts";
import { TestWorker } from "../../group/test-worker.ts";

export interface Reply {
  readonly status: number;
  /** The body, or `error` of it. */
  readonly body: Record<string, unknown>;
}

export class StoreApp extends TestWorker {
  readonly store = new StoreClient(new ClusterClient(), this.nodes.target(2000));

  /** @param path behind `/v1/` */
  fetch(method: string, path: string, init: RequestInit = {}): Promise<Response> {
    return this.send(method, `/v1/${path}`, init);
  }

  async call(method: string, path: string, body?: string, init: RequestInit = {}): Promise<Reply> {
    const response = await this.fetch(method, path, { ...init, ...(body !== undefined && { body }) });
    const answer: { readonly error?: Record<string, unknown> } = await response.json();
    return { status: response.status, body: answer.error ?? answer };
  }

  /** Writes as any client might. */
  async put(key: string, value: string, lease = "0"): Promise<number> {
    const encoder = new TextEncoder();
    const put = putOperation({
      key: encoder.encode(key),
      value: encoder.encode(value),
      contentType: "text/plain",
      lease,
    });
    return await this.write(put);
  }

  async delete(key: string): Promise<number> {
    return await this.write(deleteOperation(oneKey(new TextEncoder().encode(key))));
  }

  private async write(operation: Operation): Promise<number> {
    const txn = { kind: "txn", compares: [], success: [operation], failure: [] } as const;
    return (await this.store.txn(txn, { idempotencyKey: crypto.randomUUID() })).revision;
  }

  /** Opens a stream of server-sent events, which must begin. */
  async events(path: string, headers: Record<string, string> = {}, method = "GET"): Promise<EventReader> {
    const response = await this.fetch(method, path, { headers });
    if (response.status !== 200) throw new Error(`HTTP ${response.status}: ${await response.text()}`);
    return new EventReader(response);
  }
}
