/**
 * Lists the effects, the schedules and the alarm of an object, a bounded page at a time.
 *
 * The list has four sections: the alarm, the schedules by their ids, the effects that are set aside, and the other
 * effects by their queues. A cancelled effect schedules its `then`. The schedules come first, so that a cancellation of
 * several pages does not reach that one.
 */

import type { WorkItem, WorkListOptions } from "../../node/protocol/work.ts";
import type { Parts } from "../base/replicated-class.ts";
import { decodeValue } from "../codec/values.ts";
import { type DueEffect, type EffectTable, queueStates } from "./effect-table.ts";
import type { Failure } from "./failures.ts";
import type { PlannedCall, Schedules } from "./schedules.ts";
import { thenArguments, asidePrefix, isAside, methodIn, partsOfQueue } from "./stored-names.ts";

/** The name of the library's read that lists work, and of its write that steers it. No class can have such a method. */
export const workMethod = "#work";

/** The list continues in this section and queue, behind the item with this number. */
export type WorkListCursor = readonly [section: number, queue: string, number: number];

export interface WorkQuery extends Omit<WorkListOptions, "after" | "limit"> {
  readonly after: WorkListCursor | null;
  readonly limit: number;
}

export interface Found {
  readonly item: WorkItem;
  readonly position: WorkListCursor;
  readonly source: DueEffect | PlannedCall;
}

/** One row that the list has examined, and the bytes that it has read for it. */
type Step = (Found | { readonly position: WorkListCursor }) & { readonly bytes?: number };
type WorkParts = Pick<Parts, "effects" | "schedules">;

const sections = { alarm: 0, schedules: 1, aside: 2, effects: 3 } as const;
const maxPerPage = { steps: 2000, bytes: 8_000_000 };
const maxDetailsLength = 2000;

export function findWork(
  parts: WorkParts,
  query: WorkQuery,
  timeMs: number,
): { readonly found: readonly Found[]; readonly next: WorkListCursor | null } {
  const { id, target, failing = false, limit } = query;
  const found: Found[] = [];
  let [steps, bytes] = [0, 0];
  let last: WorkListCursor | null = null;
  for (const step of stepsOf(parts, query, timeMs)) {
    if (found.length === limit || steps >= maxPerPage.steps || bytes >= maxPerPage.bytes) return { found, next: last };
    [steps, bytes, last] = [steps + 1, bytes + (step.bytes ?? 0), step.position];
    if (!("item" in step)) continue;
    const { item } = step;
    const isChosen = (id ?? item.id) === item.id && (target ?? item.target) === item.target;
    if (isChosen && (!failing || item.error !== null)) found.push(step);
    if (id !== undefined) break;
  }
  return { found, next: null };
}

export function listedItem({ item, source }: Found, hasDetails: boolean): WorkItem {
  if (!hasDetails) return item;
  if (!("effect" in source)) {
    if (source.id <= 0) return item;
    return {
      ...item,
      details: previewOf([...(decodeValue(source.args) as unknown[]), ...thenArguments(source.method)]),
    };
  }
  const { effect, method } = source;
  const then = method === null ? undefined : [methodIn(method), ...thenArguments(method)];
  // oxlint-disable-next-line unicorn/no-thenable -- it names a method
  return { ...item, details: previewOf({ ...effect, then }) };
}

function* stepsOf({ effects: { table }, schedules }: WorkParts, query: WorkQuery, timeMs: number): Generator<Step> {
  const start = query.id === undefined ? (query.after ?? [sections.alarm, "", 0]) : cursorBefore(table, query.id);
  if (start === null) return;
  const from = (section: number): WorkListCursor => (section === start[0] ? start : [section, "", 0]);
  const alarm = query.after === null && start[0] === sections.alarm ? schedules.alarm : undefined;
  if (alarm !== undefined) yield { item: itemOfCall(alarm), position: [sections.schedules, "", 0], source: alarm };
  if (start[0] <= sections.schedules && (query.target?.startsWith("method ") ?? true)) {
    yield* scheduleSteps(schedules, start[2], query.failing === true);
  }
  for (const section of [sections.aside, sections.effects]) {
    if (section >= start[0]) yield* effectSteps(table, from(section), query, timeMs);
  }
}

function cursorBefore(table: EffectTable, id: string): WorkListCursor | null {
  if (id.startsWith("alarm")) return [sections.alarm, "", 0];
  if (/^[1-9]\d{0,15}$/.test(id)) return [sections.schedules, "", Number(id) - 1];
  const found = table.find(id);
  if (found === undefined) return null;
  return [isAside(found.target) ? sections.aside : sections.effects, found.target, found.number - 1];
}

function* effectSteps(table: EffectTable, from: WorkListCursor, query: WorkQuery, timeMs: number): Generator<Step> {
  const [section, first, after] = from;
  const isOfAside = section === sections.aside;
  const onlyFirst = query.failing === true && !isOfAside;
  const names = onlyFirst ? table.failures : table;
  const start = first === "" && isOfAside ? asidePrefix : first;
  // A zero byte makes the next possible name.
  for (let name = names.nameFrom(start); name !== undefined; name = names.nameFrom(`${name}\0`)) {
    if (isOfAside && !isAside(name)) return;
    const { target } = partsOfQueue(name);
    let due =
      isAside(name) === isOfAside && (query.target ?? target) === target
        ? table.next(name, name === first ? after : 0)
        : null;
    if (due === null) yield { position: [section, name, Number.MAX_SAFE_INTEGER] };
    for (; due !== null; due = onlyFirst ? null : table.next(name, due.number)) {
      const item = itemOfEffect(table, due, timeMs);
      yield { item, position: [section, name, due.number], source: due, bytes: due.bytes };
    }
  }
}

function* scheduleSteps(schedules: Schedules, from: number, onlyFailing: boolean): Generator<Step> {
  for (let id = schedules.idAfter(from, onlyFailing); id !== undefined; id = schedules.idAfter(id, onlyFailing)) {
    const [call, position] = [schedules.planned(id), [sections.schedules, "", id] as const];
    if (call === undefined) yield { position };
    else yield { item: itemOfCall(call), position, source: call, bytes: call.args.length + call.method.length };
  }
}

export function itemOfEffect(table: EffectTable, due: DueEffect, timeMs: number): WorkItem {
  const { target: name, number, id, terms } = due;
  const item = { id, kind: "effect", ...partsOfQueue(name), sinceMs: terms.createdMs ?? null, behind: 0 } as const;
  const queue = table.queue(name);
  if (queue?.is_paused === queueStates.aside) {
    const aside = terms.aside ?? { sinceMs: timeMs, attempts: 0, error: "" };
    return { ...item, state: "set_aside", ...fieldsOf(aside), nextMs: null };
  }
  if (table.firstNumber(name) !== number) return { ...item, state: "waiting", ...fieldsOf(undefined), nextMs: null };
  const failure = table.failures.get(name, number);
  return {
    ...item,
    state: failure === undefined ? "pending" : "failing",
    ...fieldsOf(failure),
    nextMs: queue?.is_paused === queueStates.paused ? (failure?.nextMs ?? null) : timeMs,
    behind: (queue?.effects ?? 1) - 1,
  };
}

export function itemOfCall({ id, method, sinceMs, nextMs, failure }: PlannedCall): WorkItem {
  return {
    ...(id > 0
      ? { id: String(id), kind: "schedule", target: `method ${methodIn(method)}` }
      : { id: `alarm-${sinceMs}`, kind: "alarm", target: "alarm" }),
    lane: null,
    state: failure === undefined ? "pending" : "failing",
    sinceMs,
    ...fieldsOf(failure),
    nextMs,
    behind: 0,
  };
}

function fieldsOf(failure?: Omit<Failure, "nextMs">): Pick<WorkItem, "attempts" | "failingSinceMs" | "error"> {
  return { attempts: failure?.attempts ?? 0, failingSinceMs: failure?.sinceMs ?? null, error: failure?.error ?? null };
}

/** A value can have cycles, and can refer to one object so often that its JSON would fill the memory. */
function previewOf(value: unknown): string {
  const seen = new Set<unknown>();
  const text = JSON.stringify(value, (_, one: unknown) => {
    if (typeof one === "bigint") return String(one);
    if (typeof one === "string") return one.slice(0, maxDetailsLength);
    if (typeof one !== "object" || one === null) return one;
    if (seen.has(one) || seen.size > maxDetailsLength) return "…";
    seen.add(one);
    if (one instanceof ArrayBuffer || ArrayBuffer.isView(one)) return `(${one.byteLength} bytes)`;
    if (Array.isArray(one)) return one.slice(0, maxDetailsLength) as unknown[];
    return one instanceof Error ? String(one) : one instanceof Map || one instanceof Set ? [...one] : one;
  });
  return text.slice(0, maxDetailsLength).toWellFormed();
}
