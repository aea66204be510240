/** The application's two replicated classes, whose timers act on the outside. */

import { type Library, PlainRoom } from "../upgrades/chat.ts";

/** A service that belongs to no deployment. */
export interface Outside {
  send(text: string): Promise<void>;
  /** Sends the text within `once`, so it fails while the store is closed. */
  pay(text: string): Promise<void>;
}

function roomOn({ Replicated }: Library) {
  return class extends Replicated {
    override onCreate(): void {
      this.sql.exec("CREATE TABLE lines (text)");
    }

    say(text: string): void {
      this.sql.exec("INSERT INTO lines VALUES (?)", text);
    }

    lines(): { text: string }[] {
      return this.sql.exec<{ text: string }>("SELECT text FROM lines").toArray();
    }

    ringIn(delayMs: number): void {
      this.schedule(delayMs, "ring");
    }

    ring(): void {
      this.say("rang");
      this.after({ queue: "OUTSIDE", message: "reminder" });
    }

    override onMessage(_: unknown, text: string): void {
      this.say(text);
    }
  };
}

class BillingRoom extends PlainRoom {
  readonly #outside: Outside;

  constructor(ctx: DurableObjectState, env: { readonly OUTSIDE: Outside }) {
    super(ctx);
    this.#outside = env.OUTSIDE;
  }

  /** Pays two instalments. The first sets the alarm for the second. */
  override async alarm(): Promise<void> {
    const paid = (this.lines() as { text: string }[]).filter(({ text }) => text === "rang").length;
    await this.#outside.pay(`instalment ${paid}`);
    this.say("rang");
    if (paid % 2 === 0) await this.ringIn(1000);
  }

  override webSocketMessage(socket: WebSocket, json: string): void {
    super.webSocketMessage(socket, json);
    socket.send(json);
  }
}

export type Room = InstanceType<ReturnType<typeof roomOn>>;

export const bindings = ["ROOM", "WRAPPED"] as const;
export type Binding = (typeof bindings)[number];

export function classesOn(library: Library): Record<Binding, unknown> {
  return { ROOM: roomOn(library), WRAPPED: library.replicate(BillingRoom) };
}

/** The objects of all bindings share their names here, so each room needs one that no group or other room has. */
export const roomOf = (binding: Binding): string => `the-${binding.toLowerCase()}`;
