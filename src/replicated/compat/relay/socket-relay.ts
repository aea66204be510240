/**
 * Serves the real WebSockets of a wrapped class that end at this node: applied rows go out, and events become calls.
 *
 * A wrapped class is one from `replicate()`. Below `RAFT_FORMAT = "0.5"`, the leader runs its handlers, but a client
 * connects to the nearest node. Each node has a relay for that. It proposes each message of its clients as a command,
 * in order. What the class sends is stored in replicated rows (`SocketRows`), and the relay passes on those for its
 * clients once it has applied them, so nothing leaves before its commit.
 *
 * The rows also say which node has which socket. When that is wrong, as after a restart, the relay proposes a "report"
 * that lists its real sockets.
 */

import { decodeBase64 } from "../../../bytes/base64.ts";
import { utf8Bytes } from "../../../bytes/records.ts";
import type { Sink, Subscription } from "../../../state-machine.ts";
import { callIdBytes, decodeResult, encodePartCommand, encodeWrite, nameOfCall } from "../../codec/call-codec.ts";
import { partNumbers } from "../../base/parts.ts";
import type { KeptResults } from "../../machine/kept-results.ts";
import type { CommandContext } from "../../base/parts.ts";
import { maxMessageBytes } from "./instance-sockets.ts";
import {
  type Ending,
  type Delivery,
  encodeReport,
  type Payload,
  restarted,
  type SocketEvent,
  socketMethod,
  type SocketRows,
} from "./socket-rows.ts";
import { decodeTicket, encodeTicket } from "./ticket.ts";

export interface RelayHost {
  readonly node: string;
  /** Replicates the commands in their order. Returns false for each that may not have taken effect. Never throws. */
  propose(commands: readonly Uint8Array[]): Promise<readonly boolean[]>;
  respondAutomatically(pair: readonly [request: string, response: string] | null): void;
  /** Whether this node leads, and considers the peer lost. */
  hasLost(peer: string): boolean;
  failed(error: unknown): void;
}

interface Client {
  readonly id: string;
  readonly sink: Sink;
  readonly close: ((code: number, reason: string) => void) | undefined;
  /** The names of its calls that this node has not applied yet. */
  readonly calls: Set<string>;
  after: number;
}

interface Waiting {
  readonly id: string;
  readonly command: Uint8Array;
}

/**
 * How long the object keeps the result of an event's command, to recognize a repetition. It is longer than `propose`
 * retries.
 */
const keptMs = 5 * 60_000;
const checkEveryMs = 1000;
const batch = { events: 100, bytes: 256 * 1024, rows: 64 };
/** Beyond this, the client with the most waiting bytes is closed. */
const maxWaitingBytes = 8 * maxMessageBytes;
/** The memory of a waiting event beside its command. */
const eventBytes = 1024;
const unhandled: Ending = [1011, "The object could not handle a message. Its log has the cause.", false];

export class SocketRelay {
  private readonly host: RelayHost;
  private readonly clients = new Map<string, Client>();
  /** The last calls of sockets that have ended, until this node has applied them. */
  private readonly leaving = new Map<string, Set<string>>();
  private tables: { readonly rows: SocketRows; readonly results: KeptResults } | null = null;
  private waiting: Waiting[] = [];
  private waitingBytes = 0;
  private sending: Promise<void> | null = null;
  /** Whether the rows may list other sockets for this node than it has. */
  private mayDiffer = true;
  private owesReport = false;
  /**
   * Whether `clients` is complete. A node that wakes from hibernation gets its sockets back later in the same event,
   * and must not take them for lost before that.
   */
  private hasResumed = false;
  private checked = { untilMs: 0, peers: [] as readonly string[] };
  /**
   * The last deadline for which this node has reported. A leader of 0.4.0 sets such deadlines, and closes the sockets
   * of a node that does not report in time.
   */
  private answeredDeadline: number | undefined;

  constructor(host: RelayHost) {
    this.host = host;
  }

  /** Connects the relay to the tables of a state machine. It is called again when a snapshot replaces that machine. */
  attach(rows: SocketRows, results: KeptResults): void {
    this.tables = { rows, results };
    [this.mayDiffer, this.hasResumed] = [true, false];
    queueMicrotask(() => void (this.hasResumed = true));
  }

  /** Called on the leader before each command, so that the class meets no socket that is known to be gone. */
  forgetLost(command: CommandContext): void {
    const [rows, { host }] = [this.tables?.rows as SocketRows, this];
    // Rows are billed when they are read, so a busy room does not read all its sockets for each message.
    const { checked } = this;
    if (command.clusterMs < checked.untilMs && !checked.peers.some((peer) => host.hasLost(peer))) return;
    const nodes = rows.nodes();
    const lost = nodes.flatMap((node) => {
      if (node !== host.node) return host.hasLost(node) ? rows.idsAt(node) : [];
      return this.hasResumed ? rows.idsAt(node).filter((id) => !this.clients.has(id) && !this.leaving.has(id)) : [];
    });
    rows.forget(lost, command);
    // A command can be undone and run again, so the check is remembered only if it has found no lost socket.
    if (lost.length > 0 || !this.hasResumed) return;
    this.checked = { untilMs: command.clusterMs + checkEveryMs, peers: nodes.filter((node) => node !== host.node) };
  }

  /**
   * Called when the leader has lost a peer. `forgetLost` removes that peer's sockets only within a command, but the
   * leader forgets the loss when it hibernates, and no call may come before that. So it proposes a report as that
   * command.
   */
  peerLost(node: string): void {
    if (this.sending === null && this.tables?.rows.nodes().includes(node) === true) this.report();
  }

  subscribe(request: Uint8Array, sink: Sink): Subscription {
    const client: Client = { ...decodeTicket(request), sink, close: sink.adoptSocket?.(), calls: new Set() };
    const rows = this.tables?.rows as SocketRows;
    this.clients.set(client.id, client);
    sink.onMessage?.((message) => this.receive(client, message));
    this.host.respondAutomatically(rows.get("autoResponse"));
    this.deliver(rows, [client]);
    const node = rows.nodeOf(client.id);
    if (node === undefined) this.drop(client.id, restarted);
    else if (node !== this.host.node) this.report();
    return {
      resumption: () => encodeTicket(client),
      // The object may be deleted, and a call would create it again.
      close: () => void (this.clients.delete(client.id) && (this.mayDiffer = true)),
    };
  }

  /** Called after commands were applied and stored. */
  publish(): void {
    if (this.tables === null) return;
    const [{ rows, results }, { clients, host }] = [this.tables, this];
    for (const [id, calls] of this.leaving) {
      // A refusal also undoes the removal of the socket, which the class would go on finding.
      if (this.takeFailure(calls, results)) this.report();
      if (calls.size > 0 && rows.nodeOf(id) !== undefined) break;
      this.leaving.delete(id);
    }
    if (this.mayDiffer) {
      this.mayDiffer = false;
      const listed = rows.idsAt(host.node);
      // See `hasResumed`.
      queueMicrotask(() => {
        if (listed.length !== clients.size || listed.some((id) => !clients.has(id))) this.report();
      });
    }
    if (clients.size === 0) return;
    host.respondAutomatically(rows.get("autoResponse"));
    this.deliver(rows, [...clients.values()]);
    for (const { id, calls } of clients.values()) {
      // The client must not take its message for done.
      if (this.takeFailure(calls, results)) this.drop(id, unhandled);
    }
    const deadline = rows.deadlineOf(host.node);
    if (deadline !== undefined && deadline !== this.answeredDeadline) this.report();
    this.answeredDeadline = deadline;
  }

  /** Takes the last event of a socket. */
  ended(id: string, event: SocketEvent): Promise<void> {
    this.clients.delete(id);
    const calls = this.leaving.get(id) ?? new Set();
    this.leaving.set(id, calls);
    return this.enqueue(id, event, calls);
  }

  /** Makes a call of the event. */
  enqueue(id: string, event: SocketEvent, calls = this.clients.get(id)?.calls): Promise<void> {
    const call = crypto.getRandomValues(new Uint8Array(callIdBytes));
    const one = { id, command: encodeWrite({ method: socketMethod, args: [id, event], id: call, keptMs }) };
    calls?.add(nameOfCall(call));
    this.waiting.push(one);
    this.waitingBytes += bytesOf([one]);
    return (this.sending ??= this.sendAll());
  }

  private deliver({ messages }: SocketRows, clients: readonly Client[]): void {
    const { last } = messages;
    for (const [after, behind] of Map.groupBy(clients, (client) => client.after)) {
      if (after === last) continue;
      if (!messages.hasAllAfter(after)) {
        for (const { id } of behind) this.drop(id, restarted);
        continue;
      }
      const ids = new Set(behind.map(({ id }) => id));
      for (let position = after; position < last;) {
        const read = messages.after(position, batch.rows);
        // The row that follows a restore has no list.
        for (const [payload, to] of read.flatMap(({ body }) => (JSON.parse(body) as Delivery[] | null) ?? [])) {
          this.write(
            payload,
            to.filter((id) => ids.has(id)),
          );
        }
        position = read.at(-1)?.number ?? last;
      }
      for (const client of behind) client.after = last;
    }
  }

  private write(payload: Payload, ids: readonly string[]): void {
    if ("close" in payload) {
      for (const id of ids) this.drop(id, payload.close);
      return;
    }
    const message = "text" in payload ? payload.text : (decodeBase64(payload.bytes) as Uint8Array);
    for (const id of ids) this.clients.get(id)?.sink.write(message);
  }

  /** Removes the applied calls up to one that was refused and undone. Logs that one, and returns whether there was one. */
  private takeFailure(calls: Set<string>, results: KeptResults): boolean {
    for (const call of calls) {
      const stored = results.find(call);
      if (stored === undefined) break;
      calls.delete(call);
      const result = decodeResult(stored);
      if (result.kind !== "threw") continue;
      this.host.failed(result.error);
      return true;
    }
    return false;
  }

  private async receive({ id }: Client, message: string | ArrayBuffer): Promise<void> {
    if ((typeof message === "string" ? utf8Bytes(message) : message.byteLength) > maxMessageBytes) {
      this.drop(id, [1009, `A message can have at most ${maxMessageBytes} bytes.`, false]);
    }
    if (this.waitingBytes > maxWaitingBytes) {
      const loads = Array.from(
        Map.groupBy(this.waiting, (one) => one.id),
        ([of, events]) => ({ of, bytes: bytesOf(events) }),
      );
      const { of } = loads.reduce((most, load) => (load.bytes > most.bytes ? load : most));
      this.abandon(of, [1013, "Too many messages are waiting.", false]);
    }
    if (this.clients.has(id)) await this.enqueue(id, { message });
  }

  private drop(id: string, close: Ending): void {
    const client = this.clients.get(id);
    if (client === undefined) return;
    client.close?.(close[0], close[1]);
    client.sink.end();
    this.clients.delete(id);
    if (this.tables?.rows.nodeOf(id) === undefined) return;
    // Neither the client nor the class has caused this end, so no handler runs.
    if (close === restarted) this.report();
    else void this.ended(id, { close });
  }

  /** No later message may pass one that is lost. */
  private abandon(id: string, close: Ending): void {
    this.waiting = this.waiting.filter((one) => one.id !== id);
    this.waitingBytes = bytesOf(this.waiting);
    this.mayDiffer = true;
    this.drop(id, close);
  }

  private report(): void {
    this.owesReport = true;
    this.sending ??= this.sendAll();
  }

  /** One batch travels at a time, which keeps the order. */
  private async sendAll(): Promise<void> {
    // A report must list the sockets that the present event has yet to resume.
    await Promise.resolve();
    while (this.waiting.length > 0 || this.owesReport) {
      let bytes = 0;
      const beyond = this.waiting.findIndex(
        ({ command }, at) => (bytes += command.length) > batch.bytes || at === batch.events,
      );
      const sent = this.waiting.splice(0, beyond < 0 ? this.waiting.length : Math.max(1, beyond));
      this.waitingBytes -= bytesOf(sent);
      const commands = sent.map(({ command }) => command);
      if (this.owesReport) {
        const ids = new Set([...this.clients.keys(), ...this.waiting.map(({ id }) => id)]);
        commands.push(encodePartCommand(partNumbers.presence, encodeReport(this.host.node, [...ids])));
        this.owesReport = false;
      }
      const areMade = await this.host.propose(commands);
      if (areMade.includes(false)) [this.mayDiffer, this.answeredDeadline] = [true, undefined];
      for (const id of new Set(sent.filter((_, at) => areMade[at] !== true).map((one) => one.id))) {
        this.abandon(id, restarted);
      }
    }
    this.sending = null;
  }
}

function bytesOf(events: readonly Waiting[]): number {
  return events.reduce((sum, { command }) => sum + command.length + eventBytes, 0);
}
