/**
 * Reports this node's clients to the object, and confirms regularly that they are still connected.
 *
 * `this.connected()` lists the clients of all nodes from a replicated table (`PresentConnections`). Only the node that
 * has a socket knows when it opens or closes. So the reporter compares the real connections with the table, and
 * proposes the difference as a "report". It also reports when nothing has changed, because the object removes the
 * clients of a node that stays silent.
 */

import type { LiveRequest } from "./live-request.ts";
import { type Attendance, type Presence, presencesOf, type PresentConnections } from "./presence.ts";

export interface PresenceReporterHost {
  readonly node: string;
  /** Replicates a report, and returns the index of its log entry. Returns null if the report may have failed. */
  report(attendance: Attendance): Promise<number | null>;
  /** Returns a function that cancels the timer. */
  schedule(work: () => void, afterMs: number): () => void;
  nowMs(): number;
}

/** The connections that this node serves, and those that the object knows. */
export interface Attended {
  present(): readonly LiveRequest[];
  /** The last entry of the log that this node has applied. */
  appliedIndex(): number;
  readonly presence: PresentConnections;
}

/**
 * The interval of reports without changes. The object removes the connections of a node that is silent for
 * `attendanceMs`.
 */
const repeatMs = 6000;
const retryMs = 1000;
/**
 * The least time between two reports. Each leads to a message to all connections, so clients that connect at about the
 * same time are reported together.
 */
const pauseMs = 500;
/** How often this node looks whether it has applied its own report. */
const applyMs = 50;
/**
 * How long we wait before we report that a connection has ended. A client whose connection was lost comes back soon.
 */
const goneAfterMs = 1000;
const joiningPerCommand = 100;
/**
 * The most ended connections in one report. With the longest topics, and with the new connections, it still fits into a
 * command.
 */
const leavingPerCommand = 400;

export class PresenceReporter {
  private readonly host: PresenceReporterHost;
  private attended: Attended | null = null;
  /** The connections that this instance has reported. */
  private readonly reported = new Set<string>();
  private reportedMs = Number.NEGATIVE_INFINITY;
  private reportedIndex = 0;
  private isReporting = false;
  private cancelCheck: (() => void) | undefined;
  private nextMs = Number.POSITIVE_INFINITY;

  constructor(host: PresenceReporterHost) {
    this.host = host;
  }

  /** Called when a connection has begun or ended at this node. */
  changed(attended: Attended, hasEnded: boolean): void {
    // A snapshot has replaced the state machine. Its tables already have this node's reports, so there is no index to
    // wait for.
    if (attended !== this.attended) this.reportedIndex = 0;
    this.attended = attended;
    this.checkAfter(Math.max(hasEnded ? goneAfterMs : 0, this.reportedMs + pauseMs - this.host.nowMs()));
  }

  private checkAfter(afterMs: number): void {
    const atMs = this.host.nowMs() + afterMs;
    if (atMs >= this.nextMs) return;
    this.nextMs = atMs;
    this.cancelCheck?.();
    this.cancelCheck = this.host.schedule(() => {
      this.nextMs = Number.POSITIVE_INFINITY;
      this.check().catch(() => {
        // The platform has refused a read. Without open connections no retry is needed, because those that have ended
        // expire even without a report.
        if (this.attended?.present().length !== 0) this.checkAfter(retryMs);
      });
    }, afterMs);
  }

  private async check(): Promise<void> {
    const { attended, host } = this;
    if (attended === null || this.isReporting) return;
    if (attended.appliedIndex() < this.reportedIndex) return this.checkAfter(applyMs);
    const { joined, left, hasPresent } = this.changesOf(attended);
    const isDue = hasPresent && host.nowMs() - this.reportedMs >= repeatMs;
    if (joined.length === 0 && left.length === 0 && !isDue) {
      // Without connections the object rests.
      if (hasPresent) this.checkAfter(this.reportedMs + repeatMs - host.nowMs());
      return;
    }
    this.isReporting = true;
    const startMs = host.nowMs();
    const index = await host.report({ node: host.node, joined, left });
    this.isReporting = false;
    if (index !== null) {
      this.reportedMs = startMs;
      this.reportedIndex = index;
      for (const presence of joined) this.reported.add(nameOf(presence));
    }
    this.checkAfter(index === null ? retryMs : pauseMs);
  }

  /** Returns the next changes to report. The lists of all connections do not stay in memory while the report waits. */
  private changesOf(attended: Attended): Omit<Attendance, "node"> & { readonly hasPresent: boolean } {
    const present = new Map(
      attended
        .present()
        .flatMap(presencesOf)
        .map((presence) => [nameOf(presence), presence]),
    );
    const known = attended.presence.of(this.host.node);
    for (const name of this.reported) if (!present.has(name)) this.reported.delete(name);
    const left = known.filter((presence) => !present.has(nameOf(presence))).slice(0, leavingPerCommand);
    const joined = this.newOnes(present, known, attended.presence).slice(0, joiningPerCommand);
    return { joined, left: left.map(({ topic, id }) => ({ topic, id })), hasPresent: present.size > 0 };
  }

  /** A connection that has come back at another node is reported by that one alone. */
  private newOnes(present: Map<string, Presence>, known: readonly Presence[], all: PresentConnections): Presence[] {
    const stored = new Map(known.map((presence) => [nameOf(presence), presence.data]));
    return Array.from(present)
      .filter(([name, { data }]) => stored.get(name) !== data)
      .filter(([name, { topic, id }]) => !this.reported.has(name) || !all.has(topic, id))
      .map(([, presence]) => presence);
  }
}

function nameOf({ topic, id }: Pick<Presence, "topic" | "id">): string {
  return JSON.stringify([topic, id]);
}
