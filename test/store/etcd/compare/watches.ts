/** Opens a watch, and collects what it reports of the past and of two later changes. */

type Json = Record<string, unknown>;

export interface WatchCall {
  readonly key: string;
  readonly start_revision: string;
  readonly filters?: readonly ("NOPUT" | "NODELETE")[];
}

interface Line {
  readonly result?: Json & { readonly canceled?: boolean; readonly events?: readonly WatchedEvent[] };
}

interface WatchedEvent {
  readonly kv: { readonly mod_revision: string };
}

/** Sends a request to etcd or to this store. */
export type Ask = (path: string, body: object) => Promise<Response>;

/** Puts and deletes the first key meanwhile, which ends the events. Returns them all, or how the watch was canceled. */
export async function watched(ask: Ask, request: WatchCall): Promise<Json> {
  const response = await ask("/v3/watch", { create_request: request });
  const lines = linesOf(response);
  const created = (await lines.next()).value?.result?.created;
  const { key } = request;
  await ask("/v3/kv/put", { key, value: btoa("last") });
  const { header } = await (await ask("/v3/kv/deleterange", { key })).json<{ header: { revision: string } }>();
  const last = Number(header.revision) - (request.filters?.includes("NODELETE") === true ? 1 : 0);
  const events: unknown[] = [];
  for await (const { result } of lines) {
    events.push(...(result?.events ?? []));
    if (result?.canceled === true) return { created, events, canceled: { ...result, header: {} } };
    if (Number(result?.events?.at(-1)?.kv.mod_revision ?? 0) >= last) break;
  }
  return { created, events };
}

async function* linesOf({ body }: Response): AsyncGenerator<Line, undefined> {
  let rest = "";
  const decoder = new TextDecoder();
  for await (const chunk of body as AsyncIterable<Uint8Array>) {
    const lines = (rest + decoder.decode(chunk, { stream: true })).split("\n");
    rest = lines.pop() ?? "";
    for (const line of lines) yield JSON.parse(line) as Line;
  }
  return undefined;
}
