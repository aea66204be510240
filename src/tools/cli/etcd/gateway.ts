/**
 * Calls etcd's JSON gateway.
 *
 * The gateway serves the methods of etcd's gRPC API as POST requests below `/v3/`. This class signs in first if there
 * is a user. Failures become a `RaftError` with the code of the equivalent error in durable-raft, where there is one,
 * so that commands handle both servers alike. Such an error is `ambiguous` if a write may have taken effect.
 */

import { RaftError } from "../../../client/index.ts";
import { CliError, exitCode } from "../exit.ts";
import { linesOf } from "../lines.ts";
import { networkFailure } from "../network/failure.ts";
import { fetchWithServiceToken } from "../service-token.ts";

export interface EtcdServer {
  readonly url: string;
  readonly timeoutMs: number;
  /** A user and a password, separated by a colon. */
  readonly user?: string | undefined;
  readonly token?: string | undefined;
  /** The group to call, if the server is durable-raft. Each of its groups serves etcd's API. */
  readonly group?: string | undefined;
}

type Json = Readonly<Record<string, unknown>>;

interface Refusal {
  readonly message?: string;
  readonly error?: string | { readonly message?: string; readonly grpc_code?: number };
  readonly code?: number;
}

/** The gRPC status codes that etcd uses, named like the equivalent error of the HTTP API where there is one. */
const codes: Readonly<Record<number, string>> = {
  1: "aborted",
  3: "invalid_argument",
  4: "timeout",
  5: "not_found",
  6: "already_exists",
  7: "forbidden",
  8: "overloaded",
  9: "failed_precondition",
  11: "out_of_range",
  12: "unsupported",
  14: "unavailable",
  16: "unauthorized",
};

const maxCode = 16;

export class EtcdGateway {
  private readonly server: EtcdServer;
  private authorization: Promise<string | undefined> | undefined;

  constructor(server: EtcdServer) {
    this.server = server;
  }

  /** @param writes whether the call changes something, and so may have taken effect if there is no response */
  async call<Response>(path: string, body: Json, writes = false): Promise<Response> {
    const signal = AbortSignal.timeout(this.server.timeoutMs);
    const response = await this.send(path, body, signal, writes);
    const text = await response.text().catch((error: unknown) => {
      throw this.unreachable(error, writes);
    });
    return this.decode(path, text, writes) as Response;
  }

  /**
   * Makes a call that can wait for other clients, such as acquiring a lock. Returns undefined if `signal` aborts before
   * the response.
   */
  async wait<Response>(path: string, body: Json, signal: AbortSignal): Promise<Response | undefined> {
    try {
      const response = await this.send(path, body, signal, true);
      return this.decode(path, await response.text(), true) as Response;
    } catch (error) {
      if (signal.aborted) return undefined;
      throw isKnown(error) ? error : this.unreachable(error, true);
    }
  }

  /** The messages of a stream, which ends when `signal` aborts. Throws if the connection ends earlier. */
  async *stream<Message>(path: string, body: Json, signal: AbortSignal): AsyncGenerator<Message, void> {
    try {
      const response = await this.send(path, body, signal, false);
      for await (const line of linesOf(response)) {
        const { result, error } = JSON.parse(line) as { readonly result?: Message } & Refusal;
        if (error !== undefined) throw refusalOf({ error });
        if (result !== undefined) yield result;
      }
      throw new RaftError("unreachable", `${this.server.url} ended the connection.`);
    } catch (error) {
      if (signal.aborted) return;
      throw isKnown(error) ? error : this.unreachable(error, false);
    }
  }

  /** Whether the server also has the HTTP API of durable-raft. etcd has no groups and no `/healthz`. */
  async isDurableRaft(): Promise<boolean> {
    const { url, group, timeoutMs } = this.server;
    if (group !== undefined) return true;
    try {
      const response = await fetchWithServiceToken(`${url}/healthz`, { signal: AbortSignal.timeout(timeoutMs) });
      const text = await response.text();
      if (response.status >= 500) throw new Error(`The response has status ${response.status}.`);
      return response.ok && (parse(text) as Json | undefined)?.["status"] === "ok";
    } catch (error) {
      throw this.unreachable(error, false);
    }
  }

  /**
   * Parses a response. Throws unless it comes from etcd, because a proxy can also respond with status 200. etcd's
   * responses are recognized by their field `header`, which in a stream is inside `result`. The response to a
   * leadership transfer is the exception: it has no header.
   */
  private decode(path: string, text: string, writes: boolean): unknown {
    const json = parse(text) as (Json & Refusal) | null | undefined;
    const isBare = path === "maintenance/transfer-leadership" && typeof json === "object";
    if (isBare || (json?.["header"] ?? json?.["result"]) !== undefined) return json;
    if (json?.error !== undefined) throw refusalOf(json);
    const message = `The response is not from etcd's API. Check the address, and any sign-in page or proxy in front of it.`;
    throw new RaftError("unexpected_response", message, { ambiguous: writes });
  }

  private async send(path: string, body: Json, signal: AbortSignal, writes: boolean): Promise<Response> {
    this.authorization ??= this.authenticate();
    const token = await this.authorization;
    const headers = token === undefined ? {} : { authorization: token };
    const response = await this.post(path, body, headers, signal, writes);
    if (response.ok) return response;
    throw await failureOf(response, writes);
  }

  private async post(
    path: string,
    body: Json,
    headers: Record<string, string>,
    signal: AbortSignal,
    writes: boolean,
  ): Promise<Response> {
    const { url, group } = this.server;
    const scope = group === undefined ? "" : `/v1/groups/${encodeURIComponent(group)}`;
    const init = { method: "POST", headers, body: JSON.stringify(body), signal };
    const response = await fetchWithServiceToken(`${url}${scope}/v3/${path}`, init).catch((error: unknown) => {
      throw this.unreachable(error, writes);
    });
    const isJson = response.headers.get("content-type")?.includes("json") === true;
    if (group === undefined || response.status !== 404 || isJson) return response;
    throw new CliError(
      `${url} has no groups, so there is no group ${group}.`,
      exitCode.usage,
      "Omit --group and unset RAFT_GROUP.",
    );
  }

  private async authenticate(): Promise<string | undefined> {
    const { user, token } = this.server;
    if (user === undefined) return token;
    const colon = user.indexOf(":");
    const credentials = { name: user.slice(0, colon), password: user.slice(colon + 1) };
    const signal = AbortSignal.timeout(this.server.timeoutMs);
    const response = await this.post("auth/authenticate", credentials, {}, signal, false);
    if (!response.ok) throw await failureOf(response, false);
    return (parse(await response.text()) as { readonly token?: string } | undefined)?.token;
  }

  private unreachable(cause: unknown, writes: boolean): RaftError {
    const isTimeout = cause instanceof Error && cause.name === "TimeoutError";
    const outcome = isTimeout ? "did not respond in time" : "could not be reached";
    // A refused connection has carried no request.
    const isRefused = cause instanceof Error && (cause.cause as { code?: string } | undefined)?.code === "ECONNREFUSED";
    const message = networkFailure(this.server.url, cause) ?? `${this.server.url} ${outcome}.`;
    return new RaftError("unreachable", message, { ambiguous: writes && !isRefused, cause });
  }
}

function isKnown(error: unknown): boolean {
  return error instanceof RaftError || error instanceof CliError;
}

function parse(text: string): Refusal | undefined {
  try {
    return JSON.parse(text) as Refusal;
  } catch {
    return undefined;
  }
}

/** A proxy can fail after it has forwarded the request. Only a refusal of etcd has a gRPC code. */
async function failureOf(response: Response, writes: boolean): Promise<RaftError> {
  const refusal = parse(await response.text().catch(() => ""));
  const message = `The response has status ${response.status}.`;
  const code = refusal?.code ?? (refusal?.error as { readonly grpc_code?: number } | null | undefined)?.grpc_code;
  if (response.status < 500 || Number(code) <= maxCode) return refusalOf(refusal ?? { message });
  return new RaftError("unreachable", message, { ambiguous: writes });
}

function refusalOf({ error, message, code }: Refusal): RaftError {
  const inner = typeof error === "object" ? error : {};
  const text = message ?? inner.message ?? (typeof error === "string" ? error : "etcd refused the call.");
  const explanation = text.replace(/^etcdserver: /, "");
  const isLogin = /auth token|user name is empty|authentication failed/.test(text);
  const name = isLogin ? "unauthorized" : (codes[code ?? inner.grpc_code ?? 0] ?? "refused");
  return new RaftError(/has been compacted/.test(text) ? "compacted" : name, explanation, {
    ambiguous: /timed out/.test(text),
  });
}
