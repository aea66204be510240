/** The interface through which the gRPC proxy sends requests to the store, whatever carries them. */

import { isObject } from "../../../support/json/json.ts";
import { connectionLost, grpcCode, GrpcError } from "./status.ts";
import type { JsonMessage } from "./transcode.ts";

export interface Caller {
  /** The client's own token. Undefined: that of the proxy. */
  readonly token: string | undefined;
  /** Aborts when the call has ended. */
  readonly signal: AbortSignal;
}

/** The body of a successful response. Both methods throw a `GrpcError` if the connection is lost. */
export interface UpstreamBody {
  text(): Promise<string>;
  /** Reads no faster than its consumer. */
  lines(): AsyncIterable<string>;
}

/** Closes when the signal of its caller aborts. */
export interface UpstreamSocket {
  /** Resolves when the connection accepts the next text. */
  send(text: string): Promise<void>;
  /** Ends when the connection does, for whatever reason. */
  readonly texts: AsyncIterable<string>;
}

/** Paths are relative to a group, such as `v3/kv/put`. Each method throws a `GrpcError` if the store refuses or is unreachable. */
export interface Upstream {
  get(path: string, caller: Caller): Promise<UpstreamBody>;
  post(path: string, json: JsonMessage, caller: Caller): Promise<UpstreamBody>;
  connect(path: string, caller: Caller): Promise<UpstreamSocket>;
}

/** Reads a response, or one line of a stream. Throws a `GrpcError` if it is an error or incomplete. */
export function parseMessage(text: string): JsonMessage {
  const json = parseObject(text);
  if (json === undefined) throw connectionLost();
  if (json["error"] !== undefined) throw etcdErrorIn(json) ?? connectionLost();
  return json;
}

export function parseResult(line: string): JsonMessage {
  return (parseMessage(line)["result"] ?? {}) as JsonMessage;
}

/** Undefined unless the body is an error of etcd's API. A page of a proxy in front of the store is not. */
export function parseEtcdError(text: string): GrpcError | undefined {
  return etcdErrorIn(parseObject(text) ?? {});
}

function etcdErrorIn(json: JsonMessage): GrpcError | undefined {
  const { code, message } = isObject(json["error"]) ? json["error"] : json;
  const isCode = typeof code === "number" && code >= 1 && code <= grpcCode.unauthenticated;
  return isCode && typeof message === "string" ? new GrpcError(code, message) : undefined;
}

function parseObject(text: string): JsonMessage | undefined {
  try {
    const json: unknown = JSON.parse(text);
    return isObject(json) ? json : undefined;
  } catch {
    return undefined;
  }
}
