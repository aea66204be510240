/** Plain Durable Objects on four libraries, which know nothing of replication. */

import { AIChatAgent } from "@cloudflare/ai-chat";
import {
  DurableObjectSqliteSyncWrapper,
  type SessionStateSnapshot,
  SQLiteSyncStorage,
  TLSocketRoom,
  type TLSyncSqliteWrapper,
} from "@tldraw/sync-core";
import type { TLRecord } from "@tldraw/tlschema";
import { Agent } from "agents";
import type { AgentEmail } from "agents/email";
import { ThinkHarness } from "agents/harness/think";
import {
  convertToModelMessages,
  createGateway,
  createTextStreamResponse,
  createUIMessageStreamResponse,
  streamText,
  toUIMessageStream,
} from "ai";
import { DurableObject } from "cloudflare:workers";
import { createMergeableStore } from "tinybase";
import {
  createDurableObjectSqlStoragePersister,
  type DurableObjectSqlStoragePersister,
} from "tinybase/persisters/persister-durable-object-sql-storage";
import { WsServerDurableObject } from "tinybase/synchronizers/synchronizer-ws-server-durable-object";
import { YServer } from "y-partyserver";
import { applyUpdate, Doc, encodeStateAsUpdate } from "yjs";

interface Env extends Cloudflare.Env {
  readonly MODEL_URL: string;
  readonly BUCKET: R2Bucket;
}

const modelOf = (env: Env) => createGateway({ baseURL: env.MODEL_URL, apiKey: "unused" })("mock");

/** Keeps the answers of the model in its state. */
export class PlainClerk extends Agent<Env, string[]> {
  override initialState = [];

  override async onRequest(request: Request): Promise<Response> {
    const { textStream } = streamText({ model: modelOf(this.env), prompt: await request.text() });
    return createTextStreamResponse({ stream: textStream });
  }

  async onEmail(email: AgentEmail): Promise<void> {
    const text = new TextDecoder().decode(await email.getRaw());
    this.setState([...this.state, text]);
    await email.forward(`${this.state.join("-")}@example.com`);
  }

  async askLater(prompt: string): Promise<void> {
    await this.schedule(1, "ask", prompt);
  }

  async ask(prompt: string): Promise<void> {
    const answer = await streamText({ model: modelOf(this.env), prompt }).text;
    this.setState([...this.state, answer]);
  }
}

export class PlainChat extends AIChatAgent<Env> {
  override async onChatMessage(): Promise<Response> {
    const { stream } = streamText({ model: modelOf(this.env), messages: await convertToModelMessages(this.messages) });
    return createUIMessageStreamResponse({ stream: toUIMessageStream({ stream }) });
  }
}

export type ChatCallback = Parameters<ReturnType<ThinkHarness["session"]>["chat"]>[1];

export class PlainAssistant extends Agent<Env> {
  readonly #harness = new ThinkHarness({ model: modelOf(this.env) });

  constructor(ctx: DurableObjectState, env: Env) {
    super(ctx, env);
    this.lifecycle.use(this.#harness);
  }

  async chat(prompt: string, callback: ChatCallback): Promise<string> {
    return (await this.#harness.session().chat(prompt, callback)).status;
  }

  async transcript(): Promise<string> {
    return JSON.stringify(await this.#harness.session().messages());
  }
}

/** Does not hibernate, which is the library's default, and saves to R2. The editor of the examples does the opposite. */
export class PlainDocument extends YServer {
  static override callbackOptions = { debounceWait: 500 };
  declare env: Env;

  override async onLoad(): Promise<Doc> {
    const [document, saved] = [new Doc(), await this.env.BUCKET.get(this.name)];
    if (saved !== null) applyUpdate(document, await saved.bytes());
    return document;
  }

  override async onSave(): Promise<void> {
    await this.env.BUCKET.put(this.name, encodeStateAsUpdate(this.document));
  }

  override async onRequest(): Promise<Response> {
    return Response.json((await this.onLoad()).getMap());
  }
}

export class PlainBoard extends DurableObject<Env> {
  readonly #storage = new SQLiteSyncStorage<TLRecord>({
    sql: new DurableObjectSqliteSyncWrapper(this.ctx.storage) as TLSyncSqliteWrapper,
  });
  readonly #room = new TLSocketRoom({
    storage: this.#storage,
    clientTimeout: Infinity,
    onSessionSnapshot: (id, snapshot) => this.ctx.getWebSockets(id)[0]?.serializeAttachment(snapshot),
  });

  constructor(ctx: DurableObjectState, env: Env) {
    super(ctx, env);
    ctx.setWebSocketAutoResponse(new WebSocketRequestResponsePair('{"type":"ping"}', '{"type":"pong"}'));
    for (const socket of ctx.getWebSockets()) {
      const snapshot = socket.deserializeAttachment() as SessionStateSnapshot | null;
      if (snapshot !== null) this.#room.handleSocketResume({ sessionId: this.#idOf(socket), socket, snapshot });
    }
  }

  override fetch(request: Request): Response {
    if (!request.headers.has("upgrade")) return Response.json(this.#storage.getSnapshot().documents);
    const { 0: webSocket, 1: socket } = new WebSocketPair();
    this.ctx.acceptWebSocket(socket, [crypto.randomUUID()]);
    this.#room.handleSocketConnect({ sessionId: this.#idOf(socket), socket });
    return new Response(null, { status: 101, webSocket });
  }

  override webSocketMessage(socket: WebSocket, message: string | ArrayBuffer): void {
    this.#room.handleSocketMessage(this.#idOf(socket), message);
  }

  override webSocketClose(socket: WebSocket): void {
    this.#room.handleSocketClose(this.#idOf(socket));
  }

  #idOf(socket: WebSocket): string {
    return this.ctx.getTags(socket)[0]!;
  }
}

export class PlainTables extends WsServerDurableObject<Env> {
  override createPersister(): DurableObjectSqlStoragePersister {
    return createDurableObjectSqlStoragePersister(createMergeableStore(), this.ctx.storage.sql);
  }

  async saved(): Promise<string> {
    return (await this.createPersister().load()).getStore().getValuesJson();
  }
}
