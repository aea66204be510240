/** A watch that goes on after its node has canceled it as slow. */

import type { Position } from "../../../group/routing/transport/node-call.ts";
import type { StoreWatch, WatchOptions } from "./store-watch.ts";
import { parsePoint, type SeenMessage, type WatchPoint } from "./watch-cursor.ts";

type Open = (options: WatchOptions) => Promise<StoreWatch>;

/**
 * Reopens a watch after the last event that was read. The watches of one client wait for each other, so a node may
 * cancel one as slow although the client reads. The reader sees that message only when it is ready for more, and the
 * history still has the missed events.
 */
export class PatientWatch {
  /** The store's revision at the start of the watch. */
  readonly revision: number;
  private watch: StoreWatch;
  private readonly options: WatchOptions;
  private readonly reopen: Open;
  private isClosed = false;

  constructor(watch: StoreWatch, options: WatchOptions, reopen: Open) {
    this.revision = watch.revision;
    this.watch = watch;
    this.options = options;
    this.reopen = reopen;
  }

  get position(): Position {
    return this.watch.position;
  }

  /** The point after the last event read. */
  get point(): WatchPoint | undefined {
    return parsePoint(this.watch.id);
  }

  /** As `StoreWatch.next`. */
  async next(takeSlot?: () => Promise<void>): Promise<SeenMessage | undefined> {
    for (;;) {
      const message = await this.watch.next(takeSlot);
      const from = message?.type === "canceled" && message.reason === "slow" ? this.point : undefined;
      if (from === undefined) return message;
      void this.watch.close();
      this.watch = await this.reopen({ ...this.options, from, reportsCompaction: true });
      if (this.isClosed) this.close();
    }
  }

  close(): void {
    this.isClosed = true;
    void this.watch.close();
  }
}
