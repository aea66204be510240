/** Drives one room, plain or wrapped, as its clients do. */

import { setTimeout as sleep } from "node:timers/promises";
import { WebSocket } from "ws";
import type { TestCluster } from "../../../../../src/tools/local/testing.ts";
import type { RoomState } from "./room.ts";
import type { Action, Exchange } from "./story.ts";

export interface Client {
  readonly name: string;
  readonly socket: WebSocket;
  readonly messages: string[];
  end?: string;
}

/** A bound for what never happens. */
const patienceMs = 50_000;
/** The platform cuts the connections of an object that restarts, and a node that still runs sends "service restart". */
const restartCodes = new Set([1006, 1012]);

/** Each method returns when its effect has arrived. */
export class Twin {
  private readonly cluster: TestCluster;
  private readonly path: string;
  private readonly clients: Client[] = [];
  private readonly results: unknown[] = [];
  private backup: ArrayBuffer | null = null;
  private labels = 0;

  constructor(cluster: TestCluster, kind: "plain" | "wrapped", name: string) {
    this.cluster = cluster;
    this.path = `/${kind}/${name}`;
  }

  get connected(): Client[] {
    return this.clients.filter(({ end }) => end === undefined);
  }

  /** Returns all that the clients and the storage have seen, once no message and no close event is on its way. */
  async view(): Promise<object> {
    let state: RoomState | undefined;
    const listed = () =>
      state?.sockets
        .map(({ name, sent }) => `${name}:${sent}`)
        .toSorted()
        .join();
    const real = () =>
      this.connected
        .map(({ name, messages }) => `${name}:${messages.filter((text) => text !== "pong").length}`)
        .toSorted()
        .join();
    await this.until(
      () => `the sockets and message counts [${listed()}] are those of the clients [${real()}]`,
      async () => {
        state = (await this.command("state")) as RoomState;
        return listed() === real();
      },
    );
    const clients = this.clients.map(({ name, messages, end }) => ({ name, messages, end }));
    return { ...state, clients, results: this.results };
  }

  async join(tag: string): Promise<void> {
    const name = `c${this.clients.length}`;
    const query = `tag=${name}&tag=${tag}`;
    const socket = new WebSocket(`${this.cluster.url}${this.path}/join?${query}`);
    const client: Client = { name, socket, messages: [] };
    // After the closing handshake, workerd can keep the connection until it evicts the object, which would delay the close event.
    socket.on("upgrade", ({ socket: connection }) => connection.once("finish", () => connection.destroy()));
    socket.on("error", ({ message }) => void (client.end ??= message));
    socket.addEventListener("message", ({ data }) => void client.messages.push(data as string));
    socket.addEventListener("close", ({ code, reason }) => {
      client.end ??= restartCodes.has(code) ? "cut" : `${code} ${reason}`;
    });
    this.clients.push(client);
    await this.untilReceived(client, "welcome");
  }

  async call(action: Action): Promise<void> {
    this.results.push(await this.command("act", action).catch(String));
    if (action.kind === "abort") await this.untilClosed();
  }

  async send(client: Client, action: Action): Promise<void> {
    client.socket.send(JSON.stringify(action));
    await (action.kind === "abort" ? this.untilClosed() : this.untilReceived(client, "done"));
  }

  async ping(client: Client): Promise<void> {
    client.socket.send("ping");
    await this.untilReceived(client, "pong");
    this.results.push(await this.command("hasPinged", client.name));
  }

  async leave(client: Client, code: number): Promise<void> {
    client.socket.close(code, "bye");
    await this.untilClosed([client]);
  }

  /** Ends the connection without a closing handshake. */
  async drop(client: Client): Promise<void> {
    client.socket.terminate();
    await this.untilClosed([client]);
  }

  async kick(client: Client): Promise<void> {
    await this.command("kick", client.name);
    await this.untilClosed([client]);
  }

  /** On a busy machine the alarm can run before the crash or the check. The room then stores the same. */
  async ring(kind: "alarm" | "failingAlarm" | "wakingAlarm"): Promise<void> {
    const label = this.newLabel();
    const untilRun = (...outcomes: unknown[]): Promise<void> =>
      this.until(
        () => "the alarm runs",
        async () => outcomes.includes(await this.command("alarmRun", label)),
      );
    await this.command("ringIn", kind === "wakingAlarm" ? 2000 : 1, label, kind === "failingAlarm");
    if (kind === "wakingAlarm") await this.crash();
    if (kind === "failingAlarm") {
      await untilRun("failed", "done");
      await this.command("checkAlarm", "a call before the retry");
    }
    await untilRun("done");
    await this.until(
      () => "the alarm's writes are stored",
      async () => ((await this.command("state")) as RoomState).values.every(([key]) => key !== "due"),
    );
  }

  /** Lets the alarm's handler abort the room without a retry. A retry would write to the journal. */
  async abandonAlarm(): Promise<void> {
    const label = this.newLabel();
    // The abort can overtake the response.
    await this.command("abandonAlarm", label).catch(String);
    await this.until(
      () => "the alarm aborts",
      async () => (await this.command("alarmRun", label)) === "failed",
    );
    await this.untilClosed();
    await this.until(
      () => "the alarm is gone",
      async () => ((await this.command("state").catch(String)) as RoomState).alarm === null,
    );
  }

  /** Adds a listener to the room. Returns a function that makes it due, and waits until it has run, unless its instance has ended. */
  async listen(): Promise<() => Promise<void>> {
    const [label, later] = [this.newLabel(), this.newLabel()];
    await this.command("listen", label);
    return async () => {
      for (const one of [label, later]) await this.command("release", one);
      // Timers fire in order, so this one shows that the first has had its chance.
      await this.command("listen", later, 2);
      await this.untilWait(later, "resumed");
    };
  }

  /** Starts a call that waits and then reads. Returns a function that ends its wait, and one that awaits its result. */
  async beginRead(): Promise<{ resume(): Promise<void>; end(): Promise<void> }> {
    const label = this.newLabel();
    let hasEnded = false;
    const result = this.command("readLater", label)
      .catch(() => "the read failed")
      .finally(() => (hasEnded = true));
    await this.untilWait(label, "waiting");
    const resume = async (): Promise<void> => {
      await this.command("release", label);
      await this.untilWait(label, "resumed", () => hasEnded);
    };
    return { resume, end: async () => void this.results.push(await result) };
  }

  async upload(exchange: Exchange): Promise<void> {
    const response = await this.post("upload", JSON.stringify(exchange));
    this.results.push({ type: response.headers.get("content-type"), text: await response.text() });
  }

  async giveUp(): Promise<void> {
    this.results.push(await this.command("giveUp", this.newLabel()));
  }

  async shut(node: string | null): Promise<void> {
    await this.command("shut", node);
  }

  async backUp(): Promise<void> {
    this.backup = await (await this.post("backUp", null)).arrayBuffer();
  }

  async restore(): Promise<void> {
    await (await this.post("restore", this.backup)).text();
    await this.untilClosed();
  }

  async hibernate(): Promise<void> {
    await this.command("evict");
  }

  async crash(): Promise<void> {
    await this.command("crash");
    await this.untilClosed();
  }

  untilClosed(clients = this.connected): Promise<void> {
    const open = (): string[] => clients.filter(({ end }) => end === undefined).map(({ name }) => name);
    return this.until(
      () => `[${open().join()}] are closed`,
      () => open().length === 0,
    );
  }

  async command(name: string, ...args: unknown[]): Promise<unknown> {
    return await (await this.post(name, JSON.stringify(args))).json();
  }

  private newLabel(): string {
    return `${this.path}/${(this.labels += 1)}`;
  }

  private untilWait(label: string, state: string, isMoot = (): boolean => false): Promise<void> {
    return this.until(
      () => `${label} is ${state}`,
      async () => isMoot() || (await this.command("wait", label)) === state,
    );
  }

  private untilReceived(client: Client, text: string): Promise<void> {
    const from = client.messages.length;
    return this.until(
      () => `${client.name} receives "${text}"`,
      () => client.messages.includes(text, from) || client.end !== undefined,
    );
  }

  private async until(describe: () => string, holds: () => boolean | Promise<boolean>): Promise<void> {
    const endMs = Date.now() + patienceMs;
    for (let pauseMs = 5; !(await holds()); pauseMs = Math.min(2 * pauseMs, 400)) {
      if (Date.now() > endMs) throw new Error(`${this.path} timed out waiting until ${describe()}`);
      await sleep(pauseMs);
    }
  }

  private async post(command: string, body: string | ArrayBuffer | null): Promise<Response> {
    const signal = AbortSignal.timeout(2 * patienceMs);
    const response = await this.cluster.fetch(`${this.path}/${command}`, { method: "POST", body, signal });
    if (!response.ok) throw new Error(await response.text());
    return response;
  }
}
