/** A user of one room, which keeps its WebSocket for as long as it can. */

import assert from "node:assert/strict";
import type { ClientSocket } from "../../system/socket.ts";
import { type Listener, listenTo } from "../upgrades/chat.ts";
import type { Binding } from "./rooms.ts";
import type { Stage } from "./tenant.ts";

export class Guest {
  readonly binding: Binding;
  private readonly stage: Stage;
  private socket: Listener | undefined;
  private unanswered: object | undefined;
  private sent = 0;

  constructor(binding: Binding, stage: Stage) {
    [this.binding, this.stage] = [binding, stage];
  }

  /** Sends a new line on the socket that it has, even if the deployment is closed. */
  async offer(): Promise<void> {
    this.sent += 1;
    this.unanswered = { id: this.sent, message: `line ${this.sent}` };
    await this.send();
  }

  /** "Connections can close": if its line got no reply, it connects again and repeats it. */
  async insist(): Promise<void> {
    if (this.unanswered === undefined) return;
    const [url, init] = ["http://app.example/", { headers: { upgrade: "websocket" } }];
    const { webSocket } = await this.stage.site.room(this.binding, (room) =>
      this.binding === "ROOM" ? room.connect(new Request(url, init), { topics: ["all"] }) : room.fetch(url, init),
    );
    this.socket = listenTo(webSocket as unknown as ClientSocket);
    await this.send();
  }

  async talk(): Promise<void> {
    await this.offer();
    await this.insist();
  }

  leave(): void {
    this.socket = undefined;
  }

  async ringIn(delayMs: number): Promise<void> {
    await this.stage.site.room(this.binding, (room) => room.ringIn(delayMs));
  }

  /** "Timers can be late", so their lines have no fixed place among the others. */
  async audit(): Promise<void> {
    const texts = (await this.stage.site.room(this.binding, (room) => room.lines())).map(({ text }) => text);
    const said = texts.filter((text) => text !== "rang");
    this.stage.transcript.add(this.binding, { said, rings: texts.length - said.length });
  }

  private async send(): Promise<void> {
    const { socket, unanswered, stage } = this;
    if (socket === undefined || unanswered === undefined || socket.closes.length > 0) return;
    const replies = () => socket.messages.filter((json) => new RegExp(`"id":${this.sent}\\b`).test(String(json)));
    const untilMs = stage.site.nowMs + 60_000;
    socket.send(unanswered);
    while (replies().length === 0 && socket.closes.length === 0) {
      assert.ok(stage.site.nowMs < untilMs, `the socket of ${this.binding} is open but silent`);
      await stage.site.sleep(100);
    }
    if (replies().length === 0) return;
    for (const json of replies()) stage.transcript.add(this.binding, JSON.parse(String(json)));
    this.unanswered = undefined;
  }
}
