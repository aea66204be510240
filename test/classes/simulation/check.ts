/** Compares what the objects did with a model in one thread, and with what their clients and the service saw. */

import { exactRows } from "../copies.ts";
import type { Application } from "./application.ts";
import { nodes } from "./application.ts";
import { type Cause, Model, type Ran } from "./generated.ts";
import type { Program, Step } from "./program.ts";
import type { Watcher } from "./watcher.ts";

/** A call as its client saw it. */
export interface Asked {
  readonly object: string;
  readonly program: Program;
  readonly beganMs: number;
  /** Null while the client waits. */
  readonly endedMs: number | null;
  readonly result: readonly number[] | null;
  readonly error: unknown;
}

function demand(condition: boolean, message: () => string): void {
  if (!condition) throw new Error(message());
}

/** Throws an error that names the first difference. */
export function check(
  deployment: Application,
  names: readonly string[],
  asked: readonly Asked[],
  watchers: readonly Watcher[],
): void {
  const histories = new Map(names.map((name) => [name, historyOf(deployment, name)]));
  const programs = new Map(
    asked.flatMap(({ program }) => withInner(program)).map((program) => [program.name, program]),
  );
  for (const name of names) {
    checkModel(deployment, name, histories.get(name) ?? [], programs, asked);
    checkOrder(
      histories.get(name) ?? [],
      asked.filter(({ object }) => object === name),
    );
  }
  for (const watcher of watchers) checkWatcher(watcher, histories.get(watcher.object) ?? []);
  checkLater(histories, programs);
  checkService(deployment, histories, programs);
}

/** Each program that took effect has sent its name. */
function checkWatcher({ object, first, heard, hasMissed }: Watcher, history: readonly Ran[]): void {
  demand(first !== null && !hasMissed, () => `a client of ${object} was not served, or has missed something`);
  const sent = history.slice(first ?? 0).map(({ name }) => name);
  demand(heard.join() === sent.join(), () => `a client of ${object} heard ${heard.join()} instead of ${sent.join()}`);
}

/** All nodes hold the same rows in the end. */
function historyOf(deployment: Application, name: string): readonly Ran[] {
  const [first = "", ...others] = nodes.map((id) => contentOf(deployment, `${name}/${id}`));
  for (const [position, other] of others.entries()) {
    demand(other === first, () => `${name}/n${position + 2} differs from ${name}/n1: ${differenceOf(first, other)}`);
  }
  const { sql } = deployment.object(`${name}/n1`);
  const [state] = sql.exec<{ version: number }>("SELECT version FROM replicated_state").toArray();
  demand(state?.version === 2, () => `${name} has tables of version ${state?.version} after the deploy`);
  return sql.exec<Ran>("SELECT * FROM ran ORDER BY position").toArray();
}

function contentOf(deployment: Application, object: string): string {
  const { sql } = deployment.object(object);
  const tables = "SELECT name FROM sqlite_schema WHERE type = 'table' AND name LIKE 'replicated%' ORDER BY name";
  return sql
    .exec<{ name: string }>(tables)
    .toArray()
    .flatMap(({ name }) =>
      sql
        .exec(`SELECT * FROM ${name}`)
        .toArray()
        .map((row) => `${name} ${textOf(row)}`),
    )
    .concat(exactRows(sql))
    .join("\n");
}

function textOf(row: object): string {
  return JSON.stringify(row, (_, value: unknown) =>
    value instanceof ArrayBuffer ? [...new Uint8Array(value)] : value,
  );
}

function differenceOf(one: string, other: string): string {
  const [first, second] = [one.split("\n"), other.split("\n")];
  const at = first.findIndex((line, position) => line !== second[position]);
  return `${second[at] ?? "nothing"} instead of ${first[at] ?? "nothing"}`;
}

/** Clients got the results of the model, and all that it ran took effect once. */
function checkModel(
  deployment: Application,
  name: string,
  history: readonly Ran[],
  programs: ReadonlyMap<string, Program>,
  asked: readonly Asked[],
): void {
  const model = new Model();
  const results = new Map<string, readonly number[]>();
  for (const { name: ran } of history) {
    demand(!results.has(ran), () => `${ran} took effect twice in ${name}`);
    results.set(ran, model.run(programs.get(ran) ?? { name: ran, steps: [] }));
  }
  for (const { object, program, result, error } of asked) {
    if (object !== name) continue;
    const expected = results.get(program.name);
    const throws = program.steps.some((step) => step.do === "throw");
    if (result !== null) {
      const isSame = JSON.stringify(result) === JSON.stringify(expected);
      demand(isSame, () => `${program.name} returned ${result.join()} instead of ${expected?.join() ?? "nothing"}`);
    }
    if (throws) demand(expected === undefined, () => `${program.name} threw, and took effect`);
    else demand(!String(error).includes("throws"), () => `${program.name} threw: ${String(error)}`);
  }
  const plain = exactRows(model.sql).join("\n");
  const isOrdinary = (row: string): boolean => !/^(?:red|green|drawn|ran|filled|asked):/.test(row);
  const ordinary = exactRows(deployment.object(`${name}/n1`).sql)
    .filter(isOrdinary)
    .join("\n");
  model.sql.close();
  demand(ordinary === plain, () => `${name} differs from a plain SQLite: ${differenceOf(plain, ordinary)}`);
  for (const [table, rows] of Object.entries(model.tables)) {
    const stored = deployment.object(`${name}/n1`).sql.exec<{ key: number; value: number }>(`SELECT * FROM ${table}`);
    const found = new Map(stored.toArray().map(({ key, value }) => [key, value]));
    const isSame = found.size === rows.size && [...rows].every(([key, value]) => found.get(key) === value);
    demand(isSame, () => `${table} of ${name} has other rows than the model`);
  }
}

/** Whatever ended before a call began took effect before it, and the time of methods never goes back. */
function checkOrder(history: readonly Ran[], asked: readonly Asked[]): void {
  const done = asked.filter(({ result }) => result !== null);
  for (const earlier of done) {
    for (const later of done) {
      if ((earlier.endedMs ?? Infinity) >= later.beganMs) continue;
      const isInOrder = (earlier.result?.[0] ?? 0) < (later.result?.[0] ?? 0);
      demand(isInOrder, () => `${later.program.name} took effect before ${earlier.program.name}`);
    }
  }
  for (const [position, { name, time_ms: timeMs, due_ms: dueMs }] of history.entries()) {
    const before = history[position - 1]?.time_ms ?? 0;
    demand(timeMs >= before, () => `the time went back to ${timeMs} for ${name}`);
    demand(timeMs >= dueMs, () => `${name} ran ${dueMs - timeMs} ms too early`);
  }
}

/** What the methods that took effect asked for has happened once, and nothing else has. */
function checkLater(histories: ReadonlyMap<string, readonly Ran[]>, programs: ReadonlyMap<string, Program>): void {
  for (const [object, history] of histories) {
    const stepsOf = ({ name }: Ran): readonly Step[] => programs.get(name)?.steps ?? [];
    const expected: string[] = [];
    for (const step of history.flatMap(stepsOf)) {
      if (step.do === "schedule") expected.push(...runsOnce("schedule", step.program));
      if (step.do === "ask") expected.push(...runsOnce("answer", step.program));
    }
    const others = [...histories].filter(([other]) => other !== object).flatMap(([, ran]) => ran);
    for (const step of others.flatMap(stepsOf)) {
      if (step.do === "tell") expected.push(...runsOnce("tell", step.program));
    }
    const found = history.filter(({ cause, name }) => cause !== "call" && !name.startsWith("told"));
    const ran = found.map(({ cause, name }) => `${cause} ${name}`);
    const missing = expected.find((one) => !ran.includes(one));
    const surplus = ran.find((one) => !expected.includes(one));
    demand(missing === undefined, () => `${object} lost: ${missing}`);
    demand(surplus === undefined, () => `${object} was never asked for: ${surplus}`);
    const told = history.filter(({ name }) => name.startsWith("told")).length;
    const tells = history.flatMap(stepsOf).filter((step) => step.do === "tell").length;
    demand(told === tells, () => `${object} got ${told} answers to ${tells} calls of the other object`);
  }
}

/** A program that throws leaves no trace. */
function runsOnce(cause: Cause, program: Program): readonly string[] {
  return program.steps.some((step) => step.do === "throw") ? [] : [`${cause} ${program.name}`];
}

/** The service was asked only for what took effect, with one key each, and first in this order. */
function checkService(
  { service }: Application,
  histories: ReadonlyMap<string, readonly Ran[]>,
  programs: ReadonlyMap<string, Program>,
): void {
  const keys = new Map<string, string>();
  for (const { name, key } of service.arrivals) {
    demand((keys.get(name) ?? key) === key, () => `the service got ${name} with two keys`);
    keys.set(name, key);
  }
  const arrived = [...keys.keys()];
  const all: string[] = [];
  for (const [object, history] of histories) {
    const steps = history.flatMap(({ name }) => programs.get(name)?.steps ?? []);
    const asked = steps.flatMap((step) => (step.do === "ask" ? [step.program.name] : []));
    const got = arrived.filter((name) => asked.includes(name));
    demand(
      got.join() === asked.join(),
      () => `the service got ${got.join()} of ${object}, which asked ${asked.join()}`,
    );
    all.push(...asked);
  }
  const unasked = arrived.find((name) => !all.includes(name));
  demand(unasked === undefined, () => `the service got ${unasked}, whose call had no effect`);
}

function withInner(program: Program): readonly Program[] {
  return [program, ...program.steps.flatMap((step) => ("program" in step ? withInner(step.program) : []))];
}
