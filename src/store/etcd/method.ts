/**
 * Declarations of the methods of etcd's API: request type, response type, and unary or streaming.
 *
 * `methods.ts` wraps each handler with `unary`, `oneToMany` or `manyToMany`, after gRPC's kinds of methods. The wrapper
 * converts between JSON and the typed messages, so `routes.ts` can run any method without knowing its types. A unary
 * handler with a large response may return a stream of JSON instead of a message.
 */

import type { Call } from "./call.ts";
import { readMessage, toJson, writeMessage } from "./message-json.ts";
import type { AnyMessageType, Received, Sent } from "./schema.ts";
import { StatusError } from "./status.ts";

/** Sends one message; resolves when the connection accepts the next. */
export type Send<Message> = (message: Message) => Promise<void>;

export interface UnaryMethod {
  readonly kind: "unary";
  /** Returns the response to a JSON request, for `jsonBody` or as a stream of JSON. Throws a `StatusError` or an `ApiError`. */
  answer(call: Call, request: unknown): Promise<object>;
}

export interface StreamMethod {
  /** A client of `manyToMany` sends any number of messages, a client of `oneToMany` one. */
  readonly kind: "oneToMany" | "manyToMany";
  /** Resolves at the end of the stream. Throws a `StatusError` or an `ApiError`, which also ends the stream. */
  serve(call: Call, requests: AsyncIterable<unknown>, send: Send<string>): Promise<void>;
}

export type Method = UnaryMethod | StreamMethod;

export function unary<Request extends AnyMessageType, Response extends AnyMessageType>(
  request: Request,
  response: Response,
  answer: (call: Call, request: Received<Request>) => Promise<Sent<Response> | ReadableStream<Uint8Array>>,
): UnaryMethod {
  return {
    kind: "unary",
    answer: async (call, json) => {
      const message = await answer(call, readMessage(request, json));
      return message instanceof ReadableStream ? message : toJson(response, message);
    },
  };
}

export function manyToMany<Request extends AnyMessageType, Response extends AnyMessageType>(
  request: Request,
  response: Response,
  serve: (call: Call, requests: AsyncIterable<Received<Request>>, send: Send<Sent<Response>>) => Promise<void>,
): StreamMethod {
  return {
    kind: "manyToMany",
    serve: (call, requests, send) => serve(call, readMany(request, requests), results(response, send)),
  };
}

export function oneToMany<Request extends AnyMessageType, Response extends AnyMessageType>(
  request: Request,
  response: Response,
  serve: (call: Call, request: Received<Request>, send: Send<Sent<Response>>) => Promise<void>,
): StreamMethod {
  return {
    kind: "oneToMany",
    serve: async (call, requests, send) => {
      for await (const first of readAll(request, requests)) {
        await serve(call, first, results(response, send));
        return;
      }
    },
  };
}

async function* readAll<Request extends AnyMessageType>(
  type: Request,
  requests: AsyncIterable<unknown>,
): AsyncGenerator<Received<Request>> {
  for await (const request of requests) yield readMessage(type, request);
}

/**
 * Like `readAll`, for a stream with any number of requests. On such a stream, etcd's gateway reports an invalid message
 * with the status `unknown` instead of `invalidArgument`, and so does this function.
 */
async function* readMany<Request extends AnyMessageType>(
  type: Request,
  requests: AsyncIterable<unknown>,
): AsyncGenerator<Received<Request>> {
  try {
    yield* readAll(type, requests);
  } catch (error) {
    const isInvalid = error instanceof StatusError && error.code === "invalidArgument";
    throw isInvalid ? new StatusError("unknown", error.message) : error;
  }
}

function results<Response extends AnyMessageType>(type: Response, send: Send<string>): Send<Sent<Response>> {
  return (message) => send(`{"result":${writeMessage(type, message)}}`);
}
