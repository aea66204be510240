/**
 * Compares a group with a plain SQLite database that runs the acknowledged commands.
 *
 * The group's journal supplies only the order of concurrent commands, and whether one with an unknown outcome has taken
 * effect. All else follows from what the callers were told.
 */

// oxlint-disable vitest/no-standalone-expect -- tests call it

import { expect } from "vitest";
import { ApiError } from "../../../../src/group/base/errors.ts";
import type { GroupAdmin } from "../../../../src/machines/caller/group.ts";
import { readTiming } from "../../../../src/support/settings/timing.ts";
import { emptyCursor, type Sql, type SqlRow } from "../../../../src/support/sql/sql.ts";
import { Random } from "../../core/random.ts";
import { NodeSql } from "../../../harness/node-sql.ts";
import { type Command, type DrawnMachine, type Line, type Result, run, type Version } from "./drawn-machine.ts";
import { decode, encode, ids, nodeClassOf, Scene } from "./scene.ts";
import type { ObjectNode } from "../../../../src/group/admin.ts";

interface Call {
  readonly command: Command;
  /** The highest index that any caller had seen when this call began. */
  readonly seenIndex: number;
  readonly told: Result | Error;
}

export interface Sending {
  readonly key?: string;
  readonly timeoutMs?: number;
  readonly frees?: boolean;
}

/** A node that is away for a few commands needs a snapshot, and a few large commands fill the group. */
const vars = { RAFT_LOG: { keepEntries: 8, maxEntries: 16 }, RAFT_STORE: { maxBytes: 4_000_000 } };

/** The longest election timeout, and a second for the election and the retry. */
const failoverMs = readTiming({}).electionMaxMs + 1000;

export class Oracle {
  readonly scene: Scene;
  readonly random: Random;
  readonly machine: DrawnMachine;
  version: Version = { isLater: false, rules: 6 };
  /** The members that the group must have. */
  members: readonly ObjectNode[] = ids.map((id) => ({ id }));
  /** The commands that the state must consist of, up to the last `check`. */
  history: readonly Line[] = [];
  private readonly commands = new Map<number, Command>();
  private readonly calls: Promise<Call>[] = [];
  private seenIndex = 0;

  constructor(seed: number, machine: DrawnMachine) {
    this.machine = machine;
    this.random = new Random(seed, "story");
    this.scene = new Scene(seed, this.classOf(this.version), vars);
  }

  get ids(): string[] {
    return this.members.map(({ id }) => id);
  }

  get leader(): string {
    return this.ids.find((id) => this.scene.node(id).node?.driver.raft.role === "leader") ?? this.ids[0]!;
  }

  /** Also reaches the nodes that are not members now. */
  deploy(version: Version): void {
    this.version = version;
    this.scene.nodeClass = this.classOf(version);
    for (const object of this.scene.objects.values()) {
      Object.assign(object, { nodeClass: this.scene.nodeClass }).restart();
    }
  }

  admin<Value>(work: (admin: GroupAdmin) => Promise<Value>): Promise<Value> {
    return this.scene.run((caller) => work(caller.group().$admin));
  }

  command(given: Omit<Command, "id"> = this.machine.drawCommand(this.random)): Command {
    const command = { ...given, id: this.commands.size + 1 };
    this.commands.set(command.id, command);
    return command;
  }

  /** Begins a call, which the next `check` accounts for. */
  begin(command = this.command(), sending: Sending = {}): Promise<Result | Error> {
    const { seenIndex } = this;
    const told = this.propose(command, sending);
    this.calls.push(told.then((outcome) => ({ command, seenIndex, told: outcome })));
    return told;
  }

  send(command = this.command(), sending: Sending = {}): Promise<Result | Error> {
    return this.scene.finish(this.begin(command, sending));
  }

  /** Begins a correct call while a majority is well. It must succeed within the time of a failover, whatever other calls do. */
  async expectProgress(): Promise<void> {
    const sinceMs = this.scene.nowMs;
    expect(await this.begin(this.command({ statements: [] })), "a correct call").not.toBeInstanceOf(Error);
    expect(this.scene.nowMs - sinceMs, "the time of a correct call").toBeLessThan(failoverMs);
  }

  /** Makes a call that is expected to have no effect. */
  repeat(command: Command, sending: Sending): Promise<Result | Error> {
    return this.scene.finish(this.propose(command, sending));
  }

  query(statement: string): Promise<unknown[]> {
    return this.scene.begin(
      this.scene.caller(),
      async (caller) => JSON.parse(decode(await caller.group().query(statement))) as unknown[],
    );
  }

  journal(): Promise<Line[]> {
    return this.scene.finish(this.query("SELECT * FROM journal ORDER BY position") as Promise<Line[]>);
  }

  /** Ends all faults, and expects that each member has the `history` and then the commands of the calls since. */
  async check(): Promise<void> {
    const { scene } = this;
    scene.heal();
    await scene.finish(Promise.all(this.calls));
    // Late attempts arrive meanwhile. The last call then brings all nodes to the same entry.
    await scene.pass(30_000);
    expect(await this.send(this.command({ statements: [] }))).not.toBeInstanceOf(Error);
    const calls = await Promise.all(this.calls.splice(0));
    const journal = await this.journal();
    await scene.pass(8000);
    expect(journal.slice(0, this.history.length), "the commands of earlier checks").toEqual(this.history);
    const plain = new NodeSql();
    try {
      this.machine.createTables(plain);
      const results = journal.map((line) => run(eager(plain), this.commands.get(line.id)!, line));
      compareCalls(
        calls,
        journal.slice(this.history.length),
        results.slice(this.history.length),
        this.machine.isWrapped,
      );
      for (const id of this.ids) expect({ id, ...dump(scene.node(id).sql) }).toEqual({ id, ...dump(plain) });
    } finally {
      plain.close();
    }
    const [indexes, rules] = [journal.map((line) => line.index), journal.map((line) => line.rules)];
    for (const numbers of [indexes, rules]) expect(numbers).toEqual(numbers.toSorted((one, other) => one - other));
    const { nodes } = await this.admin((admin) => admin.status());
    const describe = (all: readonly ObjectNode[]) => all.map(({ id, role = "voter" }) => `${id} ${role}`).toSorted();
    expect(describe(nodes)).toEqual(describe(this.members));
    this.history = journal;
  }

  private classOf(version: Version) {
    return nodeClassOf((sql) => this.machine.create(sql, version));
  }

  private async propose(command: Command, { timeoutMs, ...options }: Sending): Promise<Result | Error> {
    const text = JSON.stringify(command);
    const proposing = this.scene.begin(this.scene.caller(), async (caller) => {
      if (!this.machine.isWrapped) return await caller.propose(text);
      const buffer = encode(text);
      const result = caller.group("own", timeoutMs).propose(buffer, options);
      // The caller uses its buffer for something else.
      buffer.set(encode(JSON.stringify({ id: 1, statements: [] }).padEnd(buffer.length)));
      return decode(await result);
    });
    try {
      const result = JSON.parse(await proposing) as Result;
      this.seenIndex = Math.max(this.seenIndex, result.index);
      return result;
    } catch (error) {
      return error as Error;
    }
  }
}

/** Each acknowledged call has one line, and the plain database's result. Any other line needs a call with an unknown outcome. */
function compareCalls(
  calls: readonly Call[],
  lines: readonly Line[],
  results: readonly Result[],
  isWrapped: boolean,
): void {
  const unclaimed = new Set(lines.keys());
  for (const { command, seenIndex, told } of calls) {
    const at = [...unclaimed].find((one) => lines[one]!.id === command.id) ?? -1;
    if (told instanceof Error) {
      expect(told).toBeInstanceOf(ApiError);
      // A plain command has no secret for `crypto`.
      const mayThrow = command.isCareless === true || (command.source === "uuid" && !isWrapped);
      if (!mayThrow) expect(told).not.toMatchObject({ code: "command_failed" });
      if ((told as ApiError).ambiguous) unclaimed.delete(at);
      continue;
    }
    expect(told, `the result of command ${command.id}`).toEqual(results[at]);
    expect(told.index, "an index after all that callers have seen").toBeGreaterThan(seenIndex);
    unclaimed.delete(at);
  }
  expect(
    [...unclaimed].map((at) => lines[at]),
    "lines that no call accounts for",
  ).toEqual([]);
}

/** Ends each statement, because an unread one would lock its table against later commands. */
function eager(sql: Sql): Sql {
  return {
    exec: <Row extends SqlRow>(...statement: Parameters<Sql["exec"]>) => {
      const rows = sql.exec<Row>(...statement).toArray();
      return Object.assign(emptyCursor<Row>(), { toArray: () => rows, [Symbol.iterator]: () => rows.values() });
    },
  };
}

/** The columns and rows of the user's tables. Those that a virtual table keeps for itself depend on its transactions. */
function dump(sql: Sql): Record<string, unknown> {
  const names = sql.exec<{ name: string }>("SELECT name FROM sqlite_schema WHERE type = 'table'").toArray();
  const own = names.filter(({ name }) => !/^(?:raft|replicated|sqlite|snapshot|notes|places)_/.test(name));
  const columns = (name: string): string => (name === "ballast" ? "id, length(text)" : "*");
  // The order of an R*Tree's rows depends on that of their insertions, which a snapshot changes.
  const order = (name: string): string => (name === "places" ? "ORDER BY id" : "");
  const rows = (name: string) => sql.exec(`SELECT ${columns(name)} FROM "${name}" ${order(name)}`).toArray();
  return Object.fromEntries(own.map(({ name }) => [name, rows(name).map((row) => JSON.stringify(row))]));
}
