/** Opens the store that a command works on, and calls routes that only durable-raft has. */

import { setMaxListeners } from "node:events";
import { decoded, jsonWith } from "../client/http.ts";
import { connect, RaftError } from "../client/index.ts";
import { EtcdStore } from "./etcd/etcd-store.ts";
import { CliError, exitCode } from "./exit.ts";
import { RaftStore } from "./raft-store.ts";
import { defaultUrl, type Settings } from "./settings.ts";
import type { Store } from "./store.ts";

const defaultGroup = "default";
const defaultTimeoutMs = 10_000;
/** The longest time that the API accepts. */
const maxServerMs = 60_000;
/** For the way to the server and back. */
const graceMs = 5000;

/** Errors of a connection that another attempt may not have. Others, as of a certificate, stay. */
const passing = /^(?:ECONNRESET|EPIPE|ETIMEDOUT|EAI_AGAIN|UND_ERR_\w+)$/;

export interface ApiCall {
  readonly method?: string;
  readonly body?: string | ReadableStream | undefined;
  readonly headers?: Readonly<Record<string, string>>;
  readonly query?: Readonly<Record<string, string | undefined>>;
  /** Whether the path is below `/v1` and not below a group. */
  readonly global?: boolean;
  readonly signal?: AbortSignal;
}

export class Connection {
  readonly settings: Settings;
  readonly timeoutMs: number;
  /** Aborts when there is no server, which no repetition changes. */
  private readonly absent = new AbortController();
  private hasAnswered = false;
  private isForeign = false;
  private isOurs = false;
  private speaksEtcd: boolean;

  constructor(settings: Settings, timeoutMs = defaultTimeoutMs) {
    this.settings = settings;
    this.timeoutMs = timeoutMs;
    // Only etcd has users.
    this.speaksEtcd = settings.etcd === true || settings.user !== undefined;
    // All calls at the same time listen to it.
    setMaxListeners(0, this.absent.signal);
  }

  /** Undefined for etcd, which has no groups. */
  get group(): string | undefined {
    return this.settings.group ?? (this.speaksEtcd ? undefined : defaultGroup);
  }

  /** The parameter `timeout` of a request. */
  get serverTimeout(): string {
    return `${Math.min(this.timeoutMs, maxServerMs)}ms`;
  }

  /** What messages call the store. */
  get name(): string {
    const { group } = this;
    const { url } = this.settings;
    return group === undefined ? url : `group ${group} at ${url}`;
  }

  /** Runs `action` with the store. If the server turns out to be etcd, it runs again with that, as nothing happened. */
  async run<Result>(action: (store: Store) => Promise<Result>): Promise<Result> {
    if (this.speaksEtcd) return await action(this.etcd());
    const { url, token, group } = this.settings;
    const options = { url, token, group, timeoutMs: this.timeoutMs };
    const client = connect({ ...options, fetch: (input, init) => this.fetch(input, init) });
    try {
      return await action(new RaftStore(client, connect(options), this, this.absent.signal));
    } catch (error) {
      if (!this.isForeign || !(await this.isEtcd())) throw this.explain(error);
      this.speaksEtcd = true;
      return await action(this.etcd());
    }
  }

  /** Checks that there is a server, before a call that would wait for one. */
  async probe(): Promise<void> {
    const signal = AbortSignal.timeout(this.timeoutMs);
    const response = await this.fetch(`${this.settings.url}/healthz`, { signal }).catch((error: unknown) => {
      const outcome = signal.aborted ? "did not respond in time" : "could not be reached";
      throw this.explain(new RaftError("unreachable", `${this.settings.url} ${outcome}.`, { cause: error }));
    });
    await response.body?.cancel();
    if (this.isForeign) throw new RaftError("unreachable", `${this.settings.url} is not durable-raft.`);
  }

  /** Calls a path of the HTTP API and returns its JSON, which must have `field`. Throws a `RaftError`. */
  async call<Result>(path: string, field: keyof Result & string, options: ApiCall = {}): Promise<Result> {
    const signal = AbortSignal.timeout(this.timeoutMs + graceMs);
    return await this.json(path, field, { signal, ...options });
  }

  /** Like `call`, for work that can take long. A proxy can also respond with status 200, but not with this field. */
  async json<Result>(path: string, field: keyof Result & string, options: ApiCall): Promise<Result> {
    const writes = (options.method ?? "GET") !== "GET";
    const response = await this.open(path, options);
    const text = await response.text().catch((error: unknown) => {
      const sentence = `${this.settings.url} did not send a complete response.`;
      throw new RaftError("unreachable", sentence, { ambiguous: writes, cause: error });
    });
    return decoded(writes, () => jsonWith<Result>(text, field));
  }

  /** Like `call`, for a response of any size and kind. The time limits each step of the server, and a read's first byte. */
  async open(path: string, options: ApiCall = {}): Promise<Response> {
    if (options.signal !== undefined || options.method !== undefined) return await this.send(path, options);
    const silence = new AbortController();
    const timer = setTimeout(() => silence.abort(), this.timeoutMs + graceMs);
    try {
      return await this.send(path, { ...options, signal: silence.signal });
    } finally {
      clearTimeout(timer);
    }
  }

  private async send(path: string, options: ApiCall): Promise<Response> {
    const { method = "GET", body, headers = {}, query = {}, global = false, signal } = options;
    const { url, token, group } = this.settings;
    const scope = global || group === undefined ? "/v1" : `/v1/groups/${encodeURIComponent(group)}`;
    // The server says more about its failure than a connection that ends.
    const parameters = new URLSearchParams(global ? {} : { timeout: this.serverTimeout });
    for (const [name, value] of Object.entries(query)) if (value !== undefined) parameters.set(name, value);
    const search = parameters.size === 0 ? "" : `?${parameters.toString().replaceAll("+", "%20")}`;
    const init = {
      method,
      headers: { ...headers, ...(token !== undefined && { authorization: `Bearer ${token}` }) },
      // A stream is sent while the response may already come.
      ...(body !== undefined && { body, duplex: "half" as const }),
      ...(signal !== undefined && { signal }),
    };
    const response = await this.fetch(`${url}${scope}${path}${search}`, init).catch((error: unknown) => {
      const isTimeout = signal?.aborted === true;
      const sentence = `${url} ${isTimeout ? "did not respond in time" : "could not be reached"}.`;
      throw this.explain(new RaftError("unreachable", sentence, { ambiguous: method !== "GET", cause: error }));
    });
    if (response.ok && isPage(response)) throw pageInstead(url);
    if (response.ok) return response;
    const text = await response.text().catch(() => "");
    if (this.isForeign) throw new RaftError("unsupported", `${url} is not durable-raft, which this command needs.`);
    // A proxy can fail after it has passed the request on.
    const ambiguous = method !== "GET" && response.status >= 500;
    throw this.explain(
      refusalIn(text) ?? new RaftError("unreachable", `The response has status ${response.status}.`, { ambiguous }),
    );
  }

  private async fetch(input: string, init: RequestInit): Promise<Response> {
    try {
      const response = await fetch(input, init);
      this.hasAnswered = true;
      const type = response.headers.get("content-type") ?? "";
      // After a response of durable-raft, such a page is a proxy's, and the action must not run again.
      this.isForeign = !this.isOurs && response.status === 404 && !type.includes("json");
      this.isOurs ||= response.ok && !isPage(response);
      return response;
    } catch (error) {
      const { code = "", message = "" } = ((error as Error).cause ?? {}) as Partial<NodeJS.ErrnoException>;
      if (!this.hasAnswered && code !== "" && !passing.test(code)) this.absent.abort(this.noServer(code, message));
      throw error;
    }
  }

  private noServer(code: string, message: string): CliError {
    const { url } = this.settings;
    const start = url === defaultUrl ? "Start one with `npm start` in a clone of durable-raft, or name" : "Name";
    const hint = `${start} another address with --url, RAFT_URL or \`raftctl login\`.`;
    const sentences: Readonly<Record<string, string>> = {
      ECONNREFUSED: `No server runs at ${url}.`,
      EPROTO: `${url} does not speak https.`,
      ERR_SSL_WRONG_VERSION_NUMBER: `${url} does not speak https.`,
      ENOTFOUND: `There is no host with the name in ${url}.`,
    };
    return new CliError(sentences[code] ?? `${url} cannot be called: ${message}`, exitCode.unavailable, hint);
  }

  /** Replaces an error by what caused it, where the user can do something about that. */
  private explain(error: unknown): unknown {
    if (this.absent.signal.aborted) return this.absent.signal.reason;
    // The user of a command writes no headers.
    if (!(error instanceof RaftError && error.message.includes("header Authorization"))) return error;
    const isGiven = this.settings.token !== undefined;
    return new RaftError(error.code, isGiven ? "The server does not accept the token." : "The server needs a token.");
  }

  private etcd(): Store {
    const { url, user, token, group } = this.settings;
    return new EtcdStore({
      url,
      user,
      token,
      group: group === defaultGroup ? undefined : group,
      timeoutMs: this.timeoutMs,
    });
  }

  private async isEtcd(): Promise<boolean> {
    try {
      const response = await fetch(`${this.settings.url}/version`, { signal: AbortSignal.timeout(this.timeoutMs) });
      return "etcdserver" in ((await response.json()) as object);
    } catch {
      return false;
    }
  }
}

/** No call of raftctl asks for the raw value of a key, which could be HTML. */
function isPage(response: Response): boolean {
  return response.headers.get("content-type")?.startsWith("text/html") === true;
}

function pageInstead(url: string): RaftError {
  return new RaftError("unexpected_response", `${url} sends a web page, such as a sign-in, in place of the API.`);
}

/** Names the options of raftctl in a sentence of the server, in place of its parameters. */
export function withOptions(sentence: string): string {
  return sentence.replace("accept_loss=true", "--accept-loss").replace("allow_empty=true", "--allow-empty");
}

function refusalIn(text: string): RaftError | undefined {
  try {
    const { error } = JSON.parse(text) as { readonly error: Readonly<Record<string, unknown>> };
    const { code, message, ambiguous, ...facts } = error;
    return new RaftError(String(code), withOptions(String(message)), { ambiguous: ambiguous === true, facts });
  } catch {
    return undefined;
  }
}
