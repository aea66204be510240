/** Single requests to a Worker over fake nodes, as a client would make them. */

import { TestWorker } from "../../group/test-worker.ts";

export interface ErrorBody {
  readonly error: { readonly code: string; readonly message: string; readonly ambiguous: boolean };
}

export class TestClient extends TestWorker {
  get(path: string, headers: Record<string, string> = {}): Promise<Response> {
    return this.send("GET", path, { headers });
  }

  put(path: string, body: BodyInit, headers: Record<string, string> = {}): Promise<Response> {
    return this.send("PUT", path, { body, headers });
  }

  delete(path: string, headers: Record<string, string> = {}): Promise<Response> {
    return this.send("DELETE", path, { headers });
  }
}

/** The status and the code of an error: what a client acts on. */
export async function failure(response: Response): Promise<{ status: number; code: string; ambiguous: boolean }> {
  const { error } = await response.json<ErrorBody>();
  return { status: response.status, code: error.code, ambiguous: error.ambiguous };
}

/** The revisions in an entity tag and in a body are numbers of this store: a client need not know which. */
export function tag(response: Response): string {
  return response.headers.get("etag") ?? "";
}
