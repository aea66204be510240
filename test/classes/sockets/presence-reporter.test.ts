/** Tests when a node reports its connections. */

import { expect, test, vi } from "vitest";
import { ByteReader } from "../../../src/support/bytes/records.ts";
import { PresenceReporter, type Attended } from "../../../src/classes/sockets/presence-reporter.ts";
import type { LiveRequest } from "../../../src/classes/sockets/live-request.ts";
import { Messages } from "../../../src/classes/sockets/messages.ts";
import type { CommandContext } from "../../../src/classes/base/parts.ts";
import { type Attendance, encodeAttendance, PresentConnections } from "../../../src/classes/sockets/presence.ts";
import { NodeSql } from "../../harness/node-sql.ts";

/** A node whose reports take effect at once, and whose time passes as the test says. */
class TestNode implements Attended {
  readonly presence: PresentConnections;
  readonly reports: Attendance[] = [];
  connections: LiveRequest[] = [];
  isCutOff = false;
  private nowMs = 0;
  private timers: { readonly atMs: number; readonly work: () => void }[] = [];
  private readonly reporter: PresenceReporter;

  constructor() {
    const sql = new NodeSql();
    this.presence = new PresentConnections(sql, new Messages(sql));
    this.reporter = new PresenceReporter({
      node: "n1",
      report: async (attendance) => {
        this.reports.push(attendance);
        if (this.isCutOff) return null;
        const context = { clusterMs: this.nowMs, timeMs: this.nowMs } as CommandContext;
        this.presence.apply(new ByteReader(encodeAttendance(attendance)), context);
        return this.reports.length;
      },
      schedule: (work, afterMs) => {
        const timer = { atMs: this.nowMs + afterMs, work };
        this.timers.push(timer);
        return () => void (timer.work = () => undefined);
      },
      nowMs: () => this.nowMs,
    });
  }

  present(): readonly LiveRequest[] {
    return this.connections;
  }

  appliedIndex(): number {
    return this.reports.length;
  }

  connect(...ids: readonly string[]): void {
    const hasEnded = ids.length < this.connections.length;
    this.connections = ids.map((id) => ({ id, shown: "null", topics: ["room"] }) as unknown as LiveRequest);
    this.reporter.changed(this, hasEnded);
  }

  async pass(ms: number): Promise<void> {
    const untilMs = this.nowMs + ms;
    for (;;) {
      await new Promise((resolve) => setTimeout(resolve, 0));
      const [next] = this.timers.toSorted((one, other) => one.atMs - other.atMs);
      if (next === undefined || next.atMs > untilMs) break;
      this.timers = this.timers.filter((timer) => timer !== next);
      this.nowMs = next.atMs;
      next.work();
    }
    this.nowMs = untilMs;
  }

  get isResting(): boolean {
    return this.timers.length === 0;
  }
}

test("a node reports its connections every six seconds, and rests without any", async () => {
  const node = new TestNode();
  node.connect("a", "b");
  await node.pass(20_000);
  expect(node.reports.map(({ joined }) => joined.length)).toEqual([2, 0, 0, 0]);
  node.connect();
  await node.pass(60_000);
  expect(node.reports.slice(4)).toMatchObject([{ joined: [], left: [{ id: "a" }, { id: "b" }] }]);
  expect(node.isResting).toBe(true);
});

test("a connection that comes back at once has not left", async () => {
  const node = new TestNode();
  node.connect("a");
  await node.pass(1000);
  node.connect();
  await node.pass(500);
  node.connect("a");
  await node.pass(3000);
  expect(node.reports.flatMap(({ left }) => left)).toEqual([]);
});

test("a report that may have failed is repeated", async () => {
  const node = new TestNode();
  node.isCutOff = true;
  node.connect("a");
  await node.pass(2500);
  node.isCutOff = false;
  await node.pass(1000);
  expect(node.reports).toHaveLength(4);
  expect(node.presence.in("room")).toHaveLength(1);
});

test("a node reports again after the platform has refused a read", async () => {
  const node = new TestNode();
  vi.spyOn(node.presence, "of").mockImplementationOnce(() => {
    throw new Error("quota");
  });
  node.connect("a");
  await node.pass(2000);
  expect(node.presence.in("room")).toEqual([{ id: "a", data: null }]);
});
