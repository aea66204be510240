/** The record of all requests and responses, which the checks use. */

/** The state of a key whose ETag a client sends. */
export interface Seen {
  readonly revision: number;
  readonly value: string;
}

/** The purpose of a request, for the checks. A `marker` is a value that no other request writes. */
export type Intent =
  | { readonly kind: "put"; readonly key: string; readonly marker: string; readonly ifMatch?: Seen }
  /** Puts the marker if the key is missing. */
  | { readonly kind: "claim"; readonly key: string; readonly marker: string }
  | { readonly kind: "get"; readonly key: string }
  | { readonly kind: "delete"; readonly key: string }
  /** Increments a counter that no other request uses, `times` times. */
  | { readonly kind: "count"; readonly key: string; readonly times: number }
  | { readonly kind: "acquire"; readonly place: string; readonly marker: string; readonly lease: string | null }
  | { readonly kind: "release"; readonly place: string; readonly token: number }
  | { readonly kind: "grant" }
  | { readonly kind: "revoke"; readonly lease: string }
  | { readonly kind: "members" }
  | { readonly kind: "change"; readonly action: string; readonly id: string }
  | { readonly kind: "recover"; readonly node: string }
  /** A request for another group than the default one. `key` is one that no other request writes. */
  | { readonly kind: "tenant"; readonly action: TenantAction; readonly key?: string }
  | { readonly kind: "other" };

export type TenantAction = "put" | "delete" | "recreate" | "recover" | "other";

export type Json = Readonly<Record<string, unknown>>;

export interface Reply {
  readonly atMs: number;
  readonly status: number;
  /** The fields of the body, or of its `error`. Empty if it is not a JSON object. */
  readonly body: Json;
  readonly text: string;
  /** The number of recoveries before the group that responded. */
  readonly generation: number;
  readonly term?: number;
}

export interface RecordedRequest {
  readonly id: number;
  readonly client: string;
  readonly request: string;
  readonly intent: Intent;
  readonly atMs: number;
  /** Null before the response, and if the connection was lost. */
  reply: Reply | null;
  /** Whether the client is still waiting. */
  open: boolean;
}

/** A request with one kind of intent. */
export type RequestOf<Kind extends Intent["kind"]> = RecordedRequest & {
  readonly intent: Extract<Intent, { readonly kind: Kind }>;
};

export function requestsOf<Kind extends Intent["kind"]>(
  asked: readonly RecordedRequest[],
  ...kinds: Kind[]
): RequestOf<Kind>[] {
  return asked.filter((one): one is RequestOf<Kind> => (kinds as readonly string[]).includes(one.intent.kind));
}

export function describe({ id, client, request, atMs, reply }: RecordedRequest): string {
  const told =
    reply === null ? "no answer" : `${reply.status} ${reply.text.slice(0, 200).trim()} at ${reply.atMs.toFixed(0)}`;
  return `#${id} ${client} ${request} at ${atMs.toFixed(0)} → ${told}`;
}

/** Whether the response says that the request did not take effect and will not. */
export function isDenied({ reply }: RecordedRequest): boolean {
  return reply !== null && reply.status >= 400 && reply.body["ambiguous"] === false;
}

/** Whether the response says that the request took effect. */
export function isDone<One extends RecordedRequest>(asked: One): asked is One & { readonly reply: Reply } {
  return asked.reply !== null && asked.reply.status < 300;
}
