/** The output gate of a Durable Object: output waits until all earlier writes are durable. */

interface Held {
  /** The number of transactions that must be durable first. */
  readonly after: number;
  readonly release: () => void;
}

export interface OutputGate {
  /** Sends output as soon as all earlier writes are durable. Output is lost if the node crashes first. */
  output(release: () => void): void;
  /** Runs when the last transaction is durable, even if the node has crashed. */
  fact(becomesTrue: () => void): void;
}

export class DurabilityGate implements OutputGate {
  private written = 0;
  private durable = 0;
  private readonly outputs: Held[] = [];
  private readonly facts: Held[] = [];
  /** The number of outputs that still leave. A crash may fall between them. */
  private leaving = Number.POSITIVE_INFINITY;

  /** Records a new transaction. */
  wrote(): void {
    this.written += 1;
  }

  /** Makes the oldest pending transaction durable. */
  flushed(): void {
    this.durable += 1;
    this.releaseFrom(this.facts);
    this.leaving -= this.releaseFrom(this.outputs, this.leaving);
  }

  output(release: () => void): void {
    if (this.durable === this.written) release();
    else this.outputs.push({ after: this.written, release });
  }

  fact(becomesTrue: () => void): void {
    if (this.durable === this.written) becomesTrue();
    else this.facts.push({ after: this.written, release: becomesTrue });
  }

  /** The number of outputs that wait for a write. */
  get waiting(): number {
    return this.outputs.length;
  }

  /** Crashes the node. Writes that are flushed later take effect, but only some of the outputs behind them leave. */
  close(leaving = 0): void {
    this.leaving = leaving;
  }

  private releaseFrom(held: Held[], most = Number.POSITIVE_INFINITY): number {
    let count = 0;
    while (count < Math.min(held.length, most) && (held[count] as Held).after <= this.durable) count += 1;
    for (const { release } of held.splice(0, count)) release();
    return count;
  }
}
