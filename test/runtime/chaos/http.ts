/** Sends one request of a client, whose process may die at any time. */

import { Agent, request } from "undici";
import { clientTimeoutMs } from "./client-api.ts";

export interface HttpAnswer {
  readonly status: number;
  readonly headers: Readonly<Record<string, string | string[] | undefined>>;
  readonly text: string;
}

/** `nothing` if the request reached no process. */
export type HttpOutcome = HttpAnswer | "nothing" | "unknown";

let agent: Agent | undefined;

/** Counts responses by status. */
export const statuses = new Map<number, number>();
/** Statuses that mean a bug in the service. No fault may cause them. */
export const breakdowns: string[] = [];

export async function send(
  method: "GET" | "PUT" | "POST" | "DELETE",
  url: string,
  headers: Readonly<Record<string, string>> = {},
  body: string | null = null,
): Promise<HttpOutcome> {
  agent ??= new Agent({ keepAliveTimeout: 2000, connections: 64, pipelining: 1 });
  try {
    const signal = AbortSignal.timeout(clientTimeoutMs);
    const answer = await request(url, { method, headers, body, signal, dispatcher: agent });
    const text = await answer.body.text();
    note(answer.statusCode, `${method} ${new URL(url).pathname}`, text);
    return { status: answer.statusCode, headers: answer.headers, text };
  } catch (error) {
    return error instanceof Error && "code" in error && error.code === "ECONNREFUSED" ? "nothing" : "unknown";
  }
}

export function note(status: number, asked: string, text: string): void {
  statuses.set(status, (statuses.get(status) ?? 0) + 1);
  if (status === 500) breakdowns.push(`${asked}: ${text}`);
}

/** A later request opens new ones, because test files share a process. */
export async function closeConnections(): Promise<void> {
  const closed = agent;
  agent = undefined;
  await closed?.destroy();
}
