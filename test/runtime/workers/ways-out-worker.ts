/** A Worker whose classes write a row and then take ways out to the test's server, while a test delays their commits. */

import { connect } from "cloudflare:sockets";
import { DurableObject, env as workerEnv, exports, RpcTarget, WorkerEntrypoint } from "cloudflare:workers";
import { replicas, replicate, Replicated, type Wrapped } from "../../../src/index.ts";
import { NodeObject } from "../../../src/node/node-object.ts";
import { type Place, places, putAt, takeFrom } from "../../harness/places.ts";

export type Turn = "first" | "later" | "lazy" | "timer" | "synced" | "failing";

export interface Order {
  readonly on: "PLAIN" | "WRAPPED" | "EXTENDED";
  readonly name: string;
  readonly action: "act" | "abort" | "mark" | "delay" | "resume" | "written" | "use" | "useInWorker";
  readonly ways?: readonly string[];
  readonly turn?: Turn;
}

type Env = Record<Order["on"], DurableObjectNamespace<Wrapped<Plain>>> & {
  readonly API: string;
  readonly MAIL: Service<Mail>;
  readonly BUCKET: R2Bucket;
  readonly DB: D1Database;
  readonly KV: KVNamespace;
};
type Way = (url: string, env: Env, ctx: DurableObjectState) => unknown;

const [http, net] = [process.getBuiltinModule("node:http"), process.getBuiltinModule("node:net")];
const [keptFetch, { MAIL, API }] = [fetch, workerEnv as unknown as Env];
const mailOf = (owner: unknown): Service<Mail> => (owner as { Mail: Service<Mail> }).Mail;
const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const raw = (url: string): Uint8Array => bytes(`GET ${new URL(url).pathname} HTTP/1.1\r\nhost: mock\r\n\r\n`);
const nameOf = (error: unknown): string => (error as Error).name;
const delayed = new Set<string>();
const written = new Set<string>();

class Session extends RpcTarget {
  async send(url: string): Promise<string> {
    return await (await fetch(url)).text();
  }
}

class Question extends RpcTarget {
  readonly #answer: Promise<string>;

  constructor(answer: Promise<string>) {
    super();
    this.#answer = answer;
  }

  answer(): Promise<string> {
    return this.#answer;
  }
}

export class Mail extends WorkerEntrypoint {
  get sender(): string {
    return "shop";
  }

  send(url: string): Promise<string> {
    return new Session().send(url);
  }

  async sendThrough({ service }: { readonly service: Pick<Session, "send"> }, url: string): Promise<string> {
    return await service.send(url);
  }

  async ask(back: () => Promise<string>): Promise<string> {
    return await this.send(await back());
  }

  async askTarget(question: Question): Promise<string> {
    return await this.send(await question.answer());
  }

  async askWithin(value: unknown, path: readonly Place[]): Promise<string> {
    const back = (await takeFrom(value, path)) as () => Promise<string>;
    return await this.send(await back());
  }

  async readResponse({ body }: Response): Promise<string> {
    return await this.read(body!);
  }

  async read(stream: ReadableStream): Promise<string> {
    return await this.send(new TextDecoder().decode((await stream.getReader().read()).value as Uint8Array));
  }

  async reportFailure(back: () => Promise<unknown>, url: string): Promise<void> {
    await back().catch(() => this.send(url));
  }

  session(): Session {
    return new Session();
  }

  nested(): { session: Session; send: (url: string) => Promise<string> } {
    return { session: new Session(), send: (url) => this.send(url) };
  }

  fail(): Session {
    throw new RangeError("no such mailbox");
  }

  override async fetch({ body }: Request): Promise<Response> {
    if (body !== null) return new Response(await this.read(body));
    const { 0: webSocket, 1: own } = new WebSocketPair();
    own.accept();
    own.addEventListener("message", ({ data }) => void this.send(data as string).then((text) => own.send(text)));
    return new Response(null, { status: 101, webSocket });
  }
}

const ways: Record<string, Way> = {
  fetch: (url) => fetch(url),
  keptFetch: (url) => keptFetch(url),
  thisEnv: (url, env) => env.MAIL.send(url),
  importedEnv: (url) => (workerEnv as unknown as Env).MAIL.send(url),
  ctxExports: (url, _, ctx) => mailOf(ctx.exports).send(url),
  importedExports: (url) => mailOf(exports).send(url),
  keptBinding: (url) => MAIL.send(url),
  nodeHttp: (url) => void http.get(url).on("error", () => undefined),
  connect: (url) => {
    const writer = connect(new URL(url).host).writable.getWriter();
    void writer.write(raw(url));
  },
  nodeNet: (url) =>
    net
      .connect(Number(new URL(url).port), "127.0.0.1")
      .on("error", () => undefined)
      .write(raw(url)),
  fetchInListener: (url) => {
    const { 0: one, 1: other } = new WebSocketPair();
    one.accept();
    other.accept();
    other.addEventListener("message", () => void fetch(url));
    one.send("go");
  },
};

async function openSocket(): Promise<WebSocket> {
  const socket = (await MAIL.fetch(API, { headers: { upgrade: "websocket" } })).webSocket!;
  socket.accept();
  return socket;
}

function feed(pair: TransformStream, open: (body: ReadableStream) => Promise<unknown>, encode = bytes): Way {
  open(pair.readable).catch(() => undefined);
  const writer = pair.writable.getWriter();
  return (url) => writer.write(encode(url));
}

function answerTo(ask: (answer: Promise<string>) => Promise<unknown>): Way {
  const { promise, resolve } = Promise.withResolvers<string>();
  void ask(promise);
  return resolve;
}

/** Each opens a channel before the write, and returns the way through it. */
const channels: Record<string, () => Way | Promise<Way>> = {
  returnedStub: () => MAIL.session().then((session) => (url) => session.send(url)),
  nestedStub: () =>
    MAIL.nested().then(
      ({ session }) =>
        (url) =>
          session.send(url),
    ),
  returnedFunction: () =>
    MAIL.nested().then(
      ({ send }) =>
        (url) =>
          send(url),
    ),
  webSocket: () => openSocket().then((socket) => (url) => socket.send(url)),
  callback: () => answerTo((answer) => MAIL.ask(() => answer)),
  target: () => answerTo((answer) => MAIL.askTarget(new Question(answer))),
  pipe: () => feed(new TransformStream(), (body) => body.pipeTo(connect(new URL(API).host).writable), raw),
  upload: () => feed(new IdentityTransformStream(), (body) => MAIL.fetch(API, { method: "POST", body })),
  fetchUpload: () =>
    feed(new TransformStream(), (body) => fetch(new Request(`${API}/upload`, { method: "POST", body }))),
  fixedUpload: () => feed(new FixedLengthStream(1000), (body) => MAIL.fetch(API, { method: "POST", body })),
  streamArgument: () => feed(new IdentityTransformStream(), (body) => MAIL.read(body)),
  responseArgument: () => feed(new IdentityTransformStream(), (body) => MAIL.readResponse(new Response(body))),
  ...Object.fromEntries(
    (Object.keys(places) as Place[]).map((place) => [
      place,
      () =>
        answerTo((answer) =>
          MAIL.askWithin(
            putAt(() => answer, [place]),
            [place],
          ),
        ),
    ]),
  ),
};

/** Ordinary uses of what the library wraps. Each returns what it has seen. */
const uses: Record<string, (env: Env) => unknown> = {
  globals: () => [
    [fetch, setTimeout, setInterval, WebSocket, WritableStream].map(({ name, length }) => [name, length]),
    new WritableStream().constructor === WritableStream,
    new (class extends WritableStream {})() instanceof WritableStream,
    new TransformStream().writable instanceof WritableStream,
  ],
  ownStreams: async () => {
    const seen: unknown[] = [];
    await new WritableStream({ write: (chunk) => void seen.push(chunk) }).getWriter().write("sink");
    const { readable, writable } = new TransformStream({ transform: (chunk, out) => out.enqueue(chunk) });
    void writable.getWriter().write("transform");
    return [...seen, (await readable.getReader().read()).value as unknown];
  },
  fetch: async () => [
    await (await fetch(`${API}/length`, { method: "POST", body: "four" })).text(),
    await (await fetch(`${API}/length`, { method: "POST", body: (await fetch(`${API}/a`)).body })).text(),
    await fetch("no url").catch(nameOf),
    await fetch(`${API}/hold/never`, { signal: AbortSignal.timeout(20) }).catch(nameOf),
  ],
  rpc: async (env) => [
    await env.MAIL.sender,
    await env.MAIL.session().send(`${API}/pipelined`),
    await env.MAIL.nested().session.send(`${API}/path`),
    await env.MAIL.sendThrough({ service: await MAIL.session() }, `${API}/passed`),
    await env.MAIL.fail().send(API).catch(String),
    env.MAIL.fetch(API, { method: "POST", body: `${API}/a` }) instanceof Promise,
  ],
  disposal: async () => {
    const [session, nested] = [await MAIL.session(), await MAIL.nested()];
    const sent = [session.send(`${API}/one`), nested.session.send(`${API}/other`)];
    for (const result of [session, nested]) result[Symbol.dispose]();
    return await Promise.all(sent);
  },
  callbacksThatCall: () =>
    Promise.all([1, 2, 3, 4, 5].map((n) => MAIL.ask(async () => API + (await MAIL.send(`${API}/${n}`))))),
  r2: async ({ BUCKET }) => {
    await BUCKET.put("copy", (await fetch(`${API}/copied`)).body);
    const fixed = new FixedLengthStream(7);
    const copy = await BUCKET.get("copy");
    await Promise.all([copy?.body.pipeTo(fixed.writable), BUCKET.put("fixed", fixed.readable)]);
    const upload = await BUCKET.createMultipartUpload("parts");
    const resumed = BUCKET.resumeMultipartUpload(upload.key, upload.uploadId);
    const { size } = await upload.complete([await resumed.uploadPart(1, "part")]);
    return [await (await BUCKET.get("fixed"))?.text(), resumed.key, size, await BUCKET.get("missing")];
  },
  kvAndCache: async ({ KV }) => {
    await KV.put("key", "[1]", { metadata: { by: "me" } });
    await caches.default.put(`${API}/cached`, new Response("hit", { headers: { "cache-control": "max-age=60" } }));
    return [await KV.getWithMetadata("key", "json"), await (await caches.default.match(`${API}/cached`))?.text()];
  },
  tcp: async () => {
    const socket = connect(new URL(API).host);
    const writer = socket.writable.getWriter();
    await writer.write(raw(`${API}/tcp`));
    writer.releaseLock();
    return new TextDecoder().decode((await socket.readable.getReader().read()).value as Uint8Array).slice(0, 15);
  },
  webSocket: async () => {
    const [socket, seen] = [await openSocket(), [] as unknown[]];
    const removed = (): void => void seen.push("removed");
    socket.addEventListener("message", removed);
    socket.removeEventListener("message", removed);
    socket.send(`${API}/echo`);
    seen.push((await new Promise<MessageEvent>((onmessage) => void Object.assign(socket, { onmessage }))).data);
    socket.close();
    return [...seen, socket.readyState];
  },
  timers: async () => {
    const seen: unknown[] = [];
    clearTimeout(Number(setTimeout(() => seen.push("cleared"), 1)));
    await new Promise<void>((resolve) => {
      const timer = setInterval((text) => seen.push(text) === 3 && resolve(clearInterval(timer)), 2, "tick");
    });
    await scheduler.wait(20);
    return seen;
  },
  d1: async ({ DB }) => {
    const session = DB.withSession();
    const [first] = await DB.batch([DB.prepare("SELECT ? AS n").bind(1)]);
    return [first?.results, await session.prepare("SELECT 2 AS n").first("n"), typeof session.getBookmark()];
  },
  objects: async (env) => {
    const plain = env.PLAIN.get(env.PLAIN.idFromName("other")) as unknown as Pick<Plain, "use"> & { name: string };
    const seen = [await plain.use("ownStreams"), await replicas(env.WRAPPED).getByName("other").use("ownStreams")];
    return [...seen, plain.name, "idFromName" in env.PLAIN, env.PLAIN.constructor.name];
  },
  newWebSocket: () => new WebSocket(`${API.replace("http", "ws")}/socket`).url,
};

function withWays(Base: typeof DurableObject<Env>) {
  return class extends Base {
    async act(name: string, chosen: readonly string[], turn: Turn): Promise<void> {
      const taken = new Map<string, Way>();
      for (const way of chosen) taken.set(way, ways[way] ?? (await channels[way]!()));
      if (turn !== "first" && turn !== "failing") await fetch(`${API}/hold/${name}`);
      if (turn === "lazy") await new Response("x").text();
      if (turn === "timer") await new Promise((resolve) => setTimeout(resolve, 1));
      this.ctx.storage.kv.put("row", name);
      written.add(name);
      if (turn === "synced") await this.ctx.storage.sync();
      for (const [way, take] of taken) take(`${API}/${name}/${way}`, this.env, this.ctx);
      if (turn === "failing") throw new Error("undone");
    }

    /** Has a timer, a callback, an upload, a request and a queued call open when it is reset. */
    async abort(): Promise<void> {
      const [asked, body] = [Promise.withResolvers<void>(), new TransformStream().readable];
      void MAIL.reportFailure(() => new Promise(() => asked.resolve()), `${API}/dropped/callback`);
      await asked.promise;
      for (const init of [{}, {}, { method: "POST", body }]) void fetch(`${API}/hold/dropped`, init);
      void fetch(`${API}/dropped/queued`);
      let isReset = false;
      setInterval(() => isReset && written.add("dropped"), 5);
      while (!written.has("abort")) await scheduler.wait(10);
      isReset = true;
      this.ctx.abort("reset");
    }

    async use(name: string): Promise<unknown> {
      this.ctx.storage.kv.put("row", name);
      return await uses[name]!(this.env);
    }
  };
}

const nodeFetch = Reflect.get(NodeObject.prototype, "fetch");
Reflect.set(NodeObject.prototype, "fetch", async function (this: { ctx: DurableObjectState }, request: Request) {
  while (delayed.has(this.ctx.id.name ?? "")) await scheduler.wait(10);
  return await nodeFetch.call(this, request);
});

export class Plain extends withWays(DurableObject) {}
export class WrappedPlain extends replicate(Plain) {}
export class Extended extends withWays(Replicated) {}

async function obey({ on, name, action, ways: chosen = [], turn = "first" }: Order, env: Env): Promise<unknown> {
  const object = replicas(env[on]).get(name, { timeoutMs: 30_000 });
  const stub = on === "PLAIN" ? (env[on].getByName(name) as unknown as typeof object) : object;
  const actions: Record<Order["action"], () => unknown> = {
    act: () => stub.act(name, chosen, turn),
    delay: async () => {
      const { leader } = await object.$admin.status();
      for (const id of ["n1", "n2", "n3"]) if (id !== leader) delayed.add(`${name}/${id}`);
    },
    abort: () => stub.abort(),
    mark: () => written.add(name).size,
    resume: () => delayed.clear(),
    written: () => written.has(name),
    use: () => stub.use(chosen[0]!),
    useInWorker: () => uses[chosen[0]!]!(env),
  };
  return await actions[action]();
}

export default {
  async fetch(request: Request, env: Env): Promise<Response> {
    return Response.json((await obey(await request.json(), env).catch(String)) ?? null);
  },
};
