/** The own clients of three libraries for synchronization, each as a shared set of words. */

import { EventEmitter } from "node:events";
import { Store } from "@tldraw/store";
import { type TLPersistentClientSocket, TLSyncClient } from "@tldraw/sync-core";
import { createTLSchema, PageRecordType, type TLPage, type TLStoreProps } from "@tldraw/tlschema";
import { createMergeableStore } from "tinybase";
import { createWsSynchronizer } from "tinybase/synchronizers/synchronizer-ws-client";
import YProvider from "y-partyserver/provider";
import { Doc } from "yjs";

/** It reconnects by itself, until it is closed. */
export interface SyncClient {
  add(word: string): void;
  words(): string[];
  close(): void;
}

export function joinYjs(url: string, name: string): SyncClient {
  const document = new Doc();
  // Without `disableBc`, clients in one process would reach each other without the server.
  const provider = new YProvider(new URL(url).host, name, document, { party: "document", disableBc: true });
  return {
    add: (word) => void document.getMap().set(word, true),
    words: () => [...document.getMap().keys()],
    close: () => {
      provider.destroy();
      document.destroy();
    },
  };
}

/** Opens a new socket whenever the last one has closed. Returns a function that ends this. */
function stayConnected(url: string, onOpen: (socket: WebSocket) => void): () => void {
  let isClosed = false;
  let socket: WebSocket;
  const connect = (): void => {
    if (isClosed) return;
    socket = new WebSocket(url);
    socket.addEventListener("open", () => onOpen(socket));
    socket.addEventListener("close", () => void setTimeout(connect, 200));
  };
  connect();
  return () => {
    isClosed = true;
    socket.close();
  };
}

/** tldraw's own adapter needs a browser. */
function tldrawSocket(url: string): TLPersistentClientSocket {
  const events = new EventEmitter();
  const subscribe = (name: string) => (listener: Parameters<typeof events.on>[1]) => {
    events.on(name, listener);
    return () => void events.off(name, listener);
  };
  let open: WebSocket | undefined;
  const change = (socket?: WebSocket): void => {
    open = socket;
    adapter.connectionStatus = socket === undefined ? "offline" : "online";
    events.emit("status", { status: adapter.connectionStatus });
  };
  const adapter: TLPersistentClientSocket = {
    connectionStatus: "offline",
    sendMessage: (message) => open?.send(JSON.stringify(message)),
    onReceiveMessage: subscribe("message"),
    onStatusChange: subscribe("status"),
    restart: () => open?.close(),
    close: stayConnected(url, (socket) => {
      socket.addEventListener("message", ({ data }) => void events.emit("message", JSON.parse(data as string)));
      socket.addEventListener("close", () => change());
      change(socket);
    }),
  };
  return adapter;
}

/** Each word is a page of the drawing. */
export async function joinTldraw(url: string, name: string): Promise<SyncClient> {
  const store = new Store({ schema: createTLSchema(), props: { defaultName: "" } as TLStoreProps });
  const socket = tldrawSocket(`${url}/boards/${name}`);
  const presence = store.query.record("instance_presence") as never;
  const client = await new Promise<{ close(): void }>(
    (onLoad, onSyncError) => new TLSyncClient({ store, socket, presence, onLoad, onSyncError }),
  );
  const pages = store.query.records("page");
  return {
    add: (word) => store.put([PageRecordType.create({ name: word, index: "a2" as TLPage["index"] })]),
    words: () => pages.get().flatMap((page) => (page.index === "a2" ? [page.name] : [])),
    close: () => {
      client.close();
      socket.close();
    },
  };
}

export function joinTinyBase(url: string, name: string): SyncClient {
  const store = createMergeableStore();
  const synchronize = async (socket: WebSocket): Promise<void> => {
    const synchronizer = await createWsSynchronizer(store, socket);
    // TinyBase gives up an exchange after one second, which a busy machine can exceed, and never repeats it.
    const repetition = setInterval(() => void synchronizer.load().then(() => synchronizer.save()), 5000);
    socket.addEventListener("close", () => {
      clearInterval(repetition);
      void synchronizer.destroy();
    });
    await synchronizer.startSync();
  };
  return {
    add: (word) => void store.setValue(word, true),
    words: () => store.getValueIds(),
    close: stayConnected(`${url}/${name}`, (socket) => void synchronize(socket)),
  };
}
