/** Parses the bodies of administrative calls, and returns null for invalid ones. */

import { isIdentifier } from "../../env.ts";
import type { SkipRequest } from "../../protocol/calls.ts";
import { isObject, parseJson } from "../../protocol/json.ts";
import {
  type ChangeRequest,
  type FoundRequest,
  type GroupSettings,
  type JoinRequest,
  numbersPerMs,
  type RequestedChange,
  type TransferRequest,
} from "../../protocol/membership.ts";

type Json = Readonly<Record<string, unknown>>;

export function readChangeRequest(body: Uint8Array): ChangeRequest | null {
  const { changes, force, settings } = objectIn(body);
  if (!Array.isArray(changes) || typeof force !== "boolean") return null;
  if (settings !== undefined) return changes.length === 0 && isSettings(settings) ? { changes, force, settings } : null;
  const read = changes.map(readChange);
  return read.every((change) => change !== null) ? { changes: read, force } : null;
}

export function readTransferRequest(body: Uint8Array): TransferRequest | null {
  const { to } = objectIn(body);
  return to === null || typeof to === "string" ? { to } : null;
}

export function readJoinRequest(body: Uint8Array): JoinRequest | null {
  const { groupId, first, storageIds, appliedIndex, force, locationHint } = objectIn(body);
  if (typeof groupId !== "string" || groupId === "" || !isObject(first) || !isObject(storageIds)) return null;
  const { voters, learners } = first;
  if (!isListOfIds(voters) || voters.length === 0 || !isListOfIds(learners)) return null;
  if (!isIndex(appliedIndex) || typeof force !== "boolean" || !areTexts(storageIds)) return null;
  const request = { groupId, first: { voters, learners }, storageIds, appliedIndex, force };
  if (locationHint === undefined) return request;
  const isHint = locationHint === null || (typeof locationHint === "string" && isIdentifier(locationHint));
  return isHint ? { ...request, locationHint } : null;
}

export function readFoundRequest(body: Uint8Array): FoundRequest | null {
  const { epoch, founding } = objectIn(body);
  if (!isIndex(epoch) || epoch === 0) return null;
  if (founding === undefined) return { epoch };
  if (!isObject(founding)) return founding === null ? { epoch, founding } : null;
  const { generation, startMs, voters, learners } = founding;
  if (!isIndex(generation) || !isIndex(startMs) || !isIndex(startMs * numbersPerMs)) return null;
  if (!isListOfIds(voters) || voters.length === 0 || !isListOfIds(learners)) return null;
  return { epoch, founding: { generation, startMs, voters, learners } };
}

export function readSkipRequest(body: Uint8Array): SkipRequest | null {
  const { index, term, lastIndex, step } = objectIn(body);
  if (!isIndex(index) || !isIndex(term) || index === 0 || term === 0) return null;
  if (step !== "ask" && step !== "mark" && step !== "decide") return null;
  if (lastIndex === undefined) return { index, term, step };
  return isIndex(lastIndex) && lastIndex >= index ? { index, term, lastIndex, step } : null;
}

/** Reads the epoch that a `delete` call names. */
export function readEpoch(body: Uint8Array): number | null {
  const { epoch } = objectIn(body);
  return isIndex(epoch) ? epoch : null;
}

function readChange(value: unknown): RequestedChange | null {
  if (!isObject(value)) return null;
  const { action, id, role, promote, locationHint } = value;
  if (typeof id !== "string") return null;
  if (action === "remove" || action === "promote" || action === "demote") return { action, id };
  if (action !== "add" || (role !== "voter" && role !== "learner") || typeof promote !== "boolean") return null;
  if (locationHint === undefined) return { action, id, role, promote };
  return typeof locationHint === "string" ? { action, id, role, promote, locationHint } : null;
}

function isSettings(value: unknown): value is GroupSettings {
  if (!isObject(value)) return false;
  const { keepRevisions, keepMs, maxBytes } = value;
  return [keepRevisions, keepMs, maxBytes].every((limit) => limit === undefined || isIndex(limit));
}

function objectIn(body: Uint8Array): Json {
  const value = parseJson(body);
  return isObject(value) ? value : {};
}

function isListOfIds(value: unknown): value is readonly string[] {
  return Array.isArray(value) && value.every((id) => typeof id === "string" && isIdentifier(id));
}

function areTexts(value: Json): value is Readonly<Record<string, string>> {
  return Object.values(value).every((text) => typeof text === "string");
}

function isIndex(value: unknown): value is number {
  return Number.isSafeInteger(value) && Number(value) >= 0;
}
