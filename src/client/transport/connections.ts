/**
 * Keeps retries off connections that have gone silent, as they do when a NAT drops them or the network changes.
 *
 * Over TLS, Node's `fetch` uses HTTP/2. An abort there ends only a stream, so each retry would take the same connection
 * for two minutes (undici 8.14). Over HTTP/1.1 an abort closes the connection, but the idle ones beside it are probably
 * silent too. So requests use HTTP/1.1, and move to a new pool of connections after one has got no response.
 *
 * The program's own dispatcher still makes the connections, so its proxy and certificates apply.
 */

interface Dispatcher {
  readonly isMockActive?: boolean | undefined;
  dispatch(options: { readonly origin: string; readonly allowH2: boolean }, handler: unknown): boolean;
}

interface NodeGlobals {
  readonly navigator?: { readonly userAgent?: string };
  readonly [dispatcher: symbol]: Dispatcher | undefined;
}

interface Pool {
  readonly number: number;
  /** The requests without a response, the oldest first. */
  readonly waiting: Set<{ isAnswered: boolean }>;
}

/** How long a request waits before its connection counts as silent. */
export const silentMs = 5000;
/** An abort after less time says nothing about the connection. */
const suspectMs = 1000;
/** The connections of a pool have long expired when its number comes again. */
const maxPools = 32;

const globals = globalThis as unknown as NodeGlobals;
/** Older versions use HTTP/1.1, and other dispatchers. */
const hasHttp2 = Number(/^Node\.js\/(\d+)/.exec(globals.navigator?.userAgent ?? "")?.[1]) >= 26;
/** By origin. */
const pools = new Map<string, Pool>();

/** The global `fetch`, with the rules above where Node uses TLS. */
export async function fetchAlive(input: string, init: RequestInit): Promise<Response> {
  if (!hasHttp2 || !/^https:/i.test(input)) return await fetch(input, init);
  const { origin } = new URL(input);
  const pool = pools.getOrInsertComputed(origin, () => ({ number: 0, waiting: new Set() }));
  const [sent, startMs] = [{ isAnswered: false }, Date.now()];
  pool.waiting.add(sent);
  try {
    const response = await fetch(input, { ...init, dispatcher: dispatcherOf(pool) } as RequestInit);
    sent.isAnswered = true;
    return response;
  } finally {
    pool.waiting.delete(sent);
    if (!sent.isAnswered && Date.now() - startMs >= suspectMs && pools.get(origin) === pool) replacePool(origin);
  }
}

function poolOf(address: string): Pool | undefined {
  return pools.size === 0 ? undefined : pools.get(new URL(address).origin);
}

/** Later requests to this address open new connections. */
export function replacePool(address: string): void {
  const pool = poolOf(address);
  if (pool !== undefined) {
    pools.set(new URL(address).origin, { number: (pool.number + 1) % maxPools, waiting: new Set() });
  }
}

/** Node's `WebSocket` would take an idle connection of the first pool. Other constructors refuse options, so it gets them only if needed. */
export function socketOptions(address: string): { readonly dispatcher: Dispatcher } | undefined {
  const pool = poolOf(address);
  return pool === undefined || pool.number === 0 ? undefined : { dispatcher: dispatcherOf(pool) };
}

function dispatcherOf({ number }: Pool): Dispatcher {
  // Node creates it when `fetch` first runs.
  const shared = (): Dispatcher => globals[Symbol.for("undici.globalDispatcher.2")] as Dispatcher;
  return {
    get isMockActive() {
      return shared().isMockActive;
    },
    // An agent has no call that drops its idle connections, but it keeps a pool for each spelling of an origin.
    dispatch(options, handler) {
      const origin = options.origin + "/.".repeat(this.isMockActive === true ? 0 : number);
      return shared().dispatch({ ...options, origin, allowH2: false }, handler);
    },
  };
}

/**
 * Calls `giveUp` if the next request to this address seems to be on a silent connection. A busy server is not silent,
 * because it responds to the request that has waited longest.
 *
 * @returns a function that ends the watch
 */
export function watchSilence(address: string, giveUp: () => void): (() => void) | undefined {
  const pool = poolOf(address);
  if (pool === undefined) return undefined;
  const [oldest] = pool.waiting;
  const timer = setTimeout(() => oldest?.isAnswered === true || giveUp(), silentMs);
  return () => clearTimeout(timer);
}
