/**
 * Connects a command to its server, and explains why a connection fails.
 *
 * The server may be durable-raft, a real etcd, or something else, such as a proxy's sign-in page. Requests for
 * durable-raft's API, apart from watches, pass through `fetch` here, which notes what kind of server has responded, so
 * that an error can name the cause.
 */

import { setMaxListeners } from "node:events";
import { messageOf } from "../../client/base/errors.ts";
import { connect, type ConnectOptions, RaftAdmin, type RaftClient, RaftError } from "../../client/index.ts";
import { parseJsonWith } from "../../client/base/json.ts";
import { EtcdStore } from "./etcd/etcd-store.ts";
import { CliError, exitCode } from "./exit.ts";
import { networkFailure } from "./network/failure.ts";
import { withCliTerms } from "./cli-terms.ts";
import { proxyFor } from "./network/proxy.ts";
import { restoreCommandOf } from "./restore/advised-command.ts";
import { parseResponse } from "./raft-json.ts";
import { RaftStore } from "./raft-store.ts";
import { fetchWithServiceToken, serviceTokenHeaders } from "./service-token.ts";
import { defaultUrl, type Settings } from "./settings.ts";
import type { Store } from "./store.ts";
import { misplacedPath, needsToken, noSuchPath } from "../../store/http/known-messages.ts";

const defaultGroup = "default";
const defaultTimeoutMs = 10_000;

/** Transient connection errors. Others, such as certificate errors, are permanent. */
const transientCodes = /^(?:ECONNRESET|EPIPE|ETIMEDOUT|EAI_AGAIN|ERR_HTTP2_\w+|UND_ERR_(?!INVALID_ARG)\w+)$/;

type HeaderList = Readonly<Record<string, string>>;

export class Connection {
  readonly settings: Settings;
  readonly timeoutMs: number;
  /**
   * Aborts if connecting fails permanently before any response, as when no server is running. That ends the client's
   * retries, which would not help.
   */
  private readonly absent = new AbortController();
  /**
   * Whether requests need a service token of Cloudflare Access. The runtime's WebSocket would not send its headers, so
   * watches then use streamed responses.
   */
  private readonly hasServiceToken = serviceTokenHeaders() !== undefined;
  private hasResponded = false;
  /** Whether the last response was a 404 that durable-raft has not sent. The server may then be etcd. */
  private isForeign = false;
  /**
   * Whether any request has succeeded with something other than a web page, which shows that the server is
   * durable-raft.
   */
  private isOurs = false;
  private speaksEtcd: boolean;
  /**
   * The time of the command's first request that may write. `tied` adds the time since then to each later write, so
   * that a group which was created meanwhile refuses that write.
   */
  private firstWriteMs: number | undefined;

  constructor(settings: Settings, timeoutMs = defaultTimeoutMs) {
    this.settings = settings;
    this.timeoutMs = timeoutMs;
    // Only etcd has users.
    this.speaksEtcd = settings.etcd === true || settings.user !== undefined;
    parseJsonWith(parseResponse);
    // All concurrent calls listen to this signal, so turn off Node's warning about too many listeners.
    setMaxListeners(0, this.absent.signal);
  }

  /** Undefined for etcd, which has no groups. */
  get group(): string | undefined {
    return this.settings.group ?? (this.speaksEtcd ? undefined : defaultGroup);
  }

  /** The name of the store in messages. */
  get name(): string {
    const { group } = this;
    const { url } = this.settings;
    return group === undefined ? url : `group ${group} at ${url}`;
  }

  /**
   * Runs `action` with the store. If it fails because the server turns out to be etcd, it has had no effect, and runs
   * again over etcd's API.
   */
  async run<Result>(action: (store: Store) => Promise<Result>): Promise<Result> {
    if (this.speaksEtcd) return await action(this.etcd());
    const url = new URL(this.settings.url);
    // Few proxies forward a WebSocket outside of a tunnel.
    const usesStreams = this.hasServiceToken || (url.protocol === "http:" && proxyFor(url) !== undefined);
    const store = new RaftStore({
      client: connect({ ...this.options, fetch: (input, init) => this.fetch(input, init) }),
      watcher: connect({ ...this.options, ...(usesStreams && { fetch: fetchWithServiceToken }) }),
      admin: this.admin(),
      absent: this.absent.signal,
      probe: () => this.probe(),
    });
    try {
      return await action(store);
    } catch (error) {
      if (!this.isForeign || !(await this.isEtcd())) throw this.explain(error);
      this.speaksEtcd = true;
      return await action(this.etcd());
    }
  }

  /** Runs `action` with the routes that only durable-raft has, and adds `headers` to its requests. */
  async administer<Result>(action: (admin: RaftAdmin) => Promise<Result>, headers?: HeaderList): Promise<Result> {
    try {
      return await action(this.admin(headers));
    } catch (error) {
      throw this.explain(error);
    }
  }

  /** Runs `action` with a client, and leaves its errors as they are. */
  withClient<Result>(action: (raft: RaftClient) => Promise<Result>): Promise<Result> {
    return action(connect({ ...this.options, fetch: (input, init) => this.fetch(input, init) }));
  }

  private get options(): ConnectOptions {
    const { url, token, group } = this.settings;
    return { url, token, ...(group !== undefined && { group }), timeoutMs: this.timeoutMs };
  }

  private admin(headers: HeaderList = {}): RaftAdmin {
    const fetch: ConnectOptions["fetch"] = (input, init) => this.fetchFromRaft(input, withHeaders(init, headers));
    return new RaftAdmin(connect({ ...this.options, fetch }));
  }

  /**
   * Adds the time since the command's first write to each later write. Suppose that the group is deleted and created
   * again while a command runs. Its retries and its later steps would then write to the new group. With this header, a
   * group that was created after the first write refuses them.
   */
  private tied(init: RequestInit): RequestInit {
    if ((init.method ?? "GET") === "GET") return init;
    const { firstWriteMs } = this;
    this.firstWriteMs ??= Date.now();
    if (firstWriteMs === undefined) return init;
    return withHeaders(init, { "x-raft-retry-ms": `${Math.max(0, Date.now() - firstWriteMs)}` });
  }

  /** Checks that there is a server, before a call that would wait for one. */
  private async probe(): Promise<void> {
    const signal = AbortSignal.timeout(this.timeoutMs);
    const response = await this.fetch(`${this.settings.url}/healthz`, { signal }).catch((error: unknown) => {
      const outcome = signal.aborted ? "did not respond in time" : "could not be reached";
      throw this.explain(new RaftError("unreachable", `${this.settings.url} ${outcome}.`, { cause: error }));
    });
    await response.body?.cancel();
    if (this.isForeign) throw new RaftError("unreachable", `${this.settings.url} is not durable-raft.`);
  }

  /** Throws if the response comes from a proxy or another kind of server. */
  private async fetchFromRaft(input: string, init: RequestInit): Promise<Response> {
    const response = await this.fetch(input, init);
    if (response.ok ? !isPage(response) : isJson(response)) return response;
    await response.body?.cancel();
    const { url } = this.settings;
    if (response.ok) {
      throw new RaftError(
        "unexpected_response",
        `${url} returned a web page, such as a sign-in page, instead of the API.`,
      );
    }
    const location = response.headers.get("location")?.split("?")[0];
    if (location !== undefined) {
      throw new RaftError("unexpected_response", `${url} redirects to ${location}. Check the url, and your sign-in.`);
    }
    if (this.isForeign) {
      const advice =
        "A Worker of your own must mount the API with withMount(), and the address must end with that path.";
      throw new RaftError("unsupported", `${url} is not durable-raft, which this command needs. ${advice}`);
    }
    if (response.status === 413) {
      throw new RaftError("too_large", `A proxy in front of ${url} refuses a request of this size. Raise its limit.`);
    }
    // A proxy can fail after it has forwarded the request.
    const ambiguous = init.method !== "GET" && response.status >= 500;
    throw new RaftError("unreachable", `The response has status ${response.status}.`, { ambiguous });
  }

  private async fetch(input: string, init: RequestInit): Promise<Response> {
    try {
      const response = await fetchWithServiceToken(input, this.tied(init));
      this.hasResponded = true;
      // After a response of durable-raft, a 404 without JSON comes from a proxy. `run` must not take the server for
      // etcd then, because it would run the action a second time.
      this.isForeign = !this.isOurs && response.status === 404 && !isJson(response);
      this.isOurs ||= response.ok && !isPage(response);
      return response;
    } catch (error) {
      const { code = "", message = "" } = ((error as Error).cause ?? {}) as Partial<NodeJS.ErrnoException>;
      if (!this.hasResponded && code !== "" && !transientCodes.test(code)) {
        const cause = networkFailure(this.settings.url, error);
        this.absent.abort(
          cause === undefined ? this.noServer(code, message) : new CliError(cause, exitCode.unavailable),
        );
      }
      throw error;
    }
  }

  private noServer(code: string, message: string): CliError {
    const { url } = this.settings;
    const start = url === defaultUrl ? "Start one with `raftctl dev`, or name" : "Name";
    const hint = `${start} another address with --url, RAFT_URL or \`raftctl login\`.`;
    const messages: Readonly<Record<string, string>> = {
      ECONNREFUSED: `No server is running at ${url}.`,
      EPROTO: `${url} does not speak https.`,
      ERR_SSL_WRONG_VERSION_NUMBER: `${url} does not speak https.`,
      ENOTFOUND: `The host of ${url} was not found.`,
    };
    return new CliError(messages[code] ?? `Cannot connect to ${url}: ${message}`, exitCode.unavailable, hint);
  }

  /** Replaces an error with its cause, if the user can act on that. */
  private explain(error: unknown): unknown {
    if (this.absent.signal.aborted) return this.absent.signal.reason;
    if (!(error instanceof RaftError)) return error;
    const { url } = this.settings;
    if (!this.isOurs && isWrongPath(url, error)) return wrongAddress(url);
    const isUnanswered = !this.isOurs && ["unreachable", "unexpected_response", "timeout"].includes(error.code);
    const cause = isUnanswered ? networkFailure(url, error) : undefined;
    if (cause !== undefined) return new RaftError(error.code, cause, error);
    if (messageOf(error) !== needsToken) return withCliTerms(error, { restore: (term) => restoreCommandOf(term, url) });
    const isGiven = this.settings.token !== undefined;
    return new RaftError(
      error.code,
      isGiven ? "The server does not accept the token." : "The server requires a token.",
    );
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
      const response = await fetchWithServiceToken(`${this.settings.url}/version`, {
        signal: AbortSignal.timeout(this.timeoutMs),
      });
      return "etcdserver" in ((await response.json()) as object);
    } catch {
      return false;
    }
  }
}

/**
 * Whether the error shows that the address has a wrong path. The code alone does not, because the API uses `not_found`
 * both for an unknown route and for a missing group, token or backup.
 */
function isWrongPath(url: string, error: RaftError): boolean {
  const { code } = error;
  const { pathname } = new URL(url);
  // If the address ends in or below `/kv`, the server takes the rest of each path for a key.
  if (/^\/v1(?:\/groups\/[^/]+)?\/kv(?:\/|$)/.test(pathname)) return /parameter|not_allowed|not_found/.test(code);
  return pathname !== "/" && code === "not_found" && [noSuchPath, misplacedPath].includes(messageOf(error));
}

function wrongAddress(url: string): CliError {
  const [, base = new URL(url).origin, group] = /^(.*)\/v1\/(?:groups\/([^/]+))?/.exec(url) ?? [];
  const hint = `Try --url ${base}${group === undefined ? ". --group selects a group." : ` --group ${group}`}`;
  return new CliError(`The API is not at ${url}.`, exitCode.usage, hint);
}

function withHeaders(init: RequestInit, headers: HeaderList): RequestInit {
  return { ...init, headers: { ...Object.fromEntries(new Headers(init.headers)), ...headers } };
}

/**
 * Whether the response is a web page, and so not from the API. The API returns HTML only as the raw value of a key, and
 * raftctl never asks for a raw value.
 */
function isPage(response: Response): boolean {
  return response.headers.get("content-type")?.startsWith("text/html") === true;
}

function isJson(response: Response): boolean {
  return response.headers.get("content-type")?.includes("json") === true;
}
