/** What the live page sees and does: the messages between the nodes, and the faults that it causes. */

export interface SeenMessage {
  /** Counts all messages. */
  readonly number: number;
  readonly from: string;
  readonly to: string;
  readonly kind: "heartbeat" | "entries" | "reply" | "vote" | "granted" | "refused" | "snapshot" | "other";
  /** How many entries it carries. */
  readonly entries: number;
  /** Whether a fault has swallowed it. */
  readonly lost: boolean;
}

export type Fault = "stopped" | "cut" | "slow";

export const livePath = "/live/";

const keptMessages = 500;
/** Nobody looks any more when the page has not asked for this long. */
const watchMs = 3000;
export const slowMs = 150;

/** All objects of a local cluster run in one isolate, so they share it. */
class Stage {
  private readonly messages: SeenMessage[] = [];
  private readonly faults = new Map<string, Fault>();
  private watchedUntilMs = 0;
  private count = 0;
  /** One-way delays between regions, by the names of both. */
  delayMs: (from: string, to: string) => number = () => 0;
  isPlainObjectStopped = false;

  get isWatched(): boolean {
    return Date.now() < this.watchedUntilMs;
  }

  /** @param object the name of a node's object */
  faultOf(object: string): Fault | undefined {
    return this.faults.get(object);
  }

  allFaults(): readonly (readonly [string, Fault])[] {
    return [...this.faults];
  }

  setFault(object: string, fault: Fault | null): void {
    if (fault === null) this.faults.delete(object);
    else this.faults.set(object, fault);
  }

  add(message: Omit<SeenMessage, "number">): void {
    this.count += 1;
    this.messages.push({ ...message, number: this.count });
    if (this.messages.length > keptMessages) this.messages.shift();
  }

  /** The messages after a number. */
  after(number: number): readonly SeenMessage[] {
    this.watchedUntilMs = Date.now() + watchMs;
    return this.messages.filter((message) => message.number > number);
  }
}

export const stage = new Stage();
