/** A client of the public API in front of the nodes under test. */

import { env } from "cloudflare:workers";
import { createApp } from "../../../src/deployment/app.ts";
import type { Env } from "../../../src/support/settings/env.ts";
import type { TestGroup } from "./test-group.ts";

export interface ApiAnswer {
  readonly status: number;
  /** The body, or its `error`. */
  readonly body: Record<string, unknown>;
}

/** A member in a response. */
export interface MemberJson {
  readonly id: string;
  readonly role: string;
  readonly promoting: boolean;
  readonly location_hint: string | null;
}

/** An isolate of the Worker, which knows the group from wrangler.toml and from earlier responses. */
export class ApiClient {
  private readonly app = createApp();
  private readonly base: string;

  constructor(group: TestGroup) {
    this.base = `http://localhost/v1/groups/${group.name}`;
  }

  /** Returns the response unchanged. */
  async fetch(method: string, path: string, init: RequestInit = {}): Promise<Response> {
    const request = new Request(`${this.base}/${path}`, { ...init, method });
    return await this.app.fetch(request, { ...(env as unknown as Env), RAFT_OPEN: "loopback" });
  }

  async call(method: string, path: string, body?: unknown): Promise<ApiAnswer> {
    const text = typeof body === "string" ? body : JSON.stringify(body);
    const response = await this.fetch(method, path, { ...(body !== undefined && { body: text }) });
    const answer: { readonly error?: Record<string, unknown> } = await response.json();
    return { status: response.status, body: answer.error ?? answer };
  }

  /** The members as `id role`, followed by `promoting` before an automatic promotion. */
  async members(): Promise<string[]> {
    return membersOf(await this.call("GET", "cluster/members"));
  }

  async put(key: string, value: string): Promise<number> {
    return (await this.call("PUT", `kv/${key}`, value)).status;
  }
}

export function membersOf({ body }: ApiAnswer): string[] {
  const members = (body["members"] ?? []) as readonly MemberJson[];
  return members.map(({ id, role, promoting }) => `${id} ${role}${promoting ? " promoting" : ""}`);
}
