/**
 * Parses the bodies of the calls `members` and `transfer`, and returns a message that names the field for invalid ones.
 *
 * These functions check only the form of a body. The leader decides whether the change is possible.
 */

import { fieldsIn, isCount, isObject, parseJson } from "../../support/json/json.ts";
import type { ChangeRequest, RequestedChange, TransferRequest } from "./membership.ts";

export function readChangeRequest(body: Uint8Array): ChangeRequest | string {
  const { changes, force, settings, marks, ifMarks, ifGroupId } = fieldsIn(parseJson(body));
  if (!Array.isArray(changes)) return must("changes", 'a list, such as [{ "action": "remove", "id": "n3" }]');
  if (typeof force !== "boolean") return must("force", "true or false");
  if (ifMarks !== undefined && typeof ifMarks !== "string") return must("ifMarks", "a string");
  if (ifGroupId !== undefined && typeof ifGroupId !== "string") return must("ifGroupId", "a string");
  if (isObject(marks)) {
    const invalid = Object.keys(marks).find((name) => !isCount(marks[name]));
    return invalid === undefined ? { changes: [], force, marks, ifMarks } : must(`marks.${invalid}`, count);
  }
  if (settings !== undefined) {
    if (changes.length > 0) return must("changes", "empty if the request has settings");
    if (!isObject(settings)) return must("settings", "an object");
    const invalid = limits.find((name) => settings[name] !== undefined && !isCount(settings[name]));
    return invalid === undefined ? { changes, force, settings } : must(`settings.${invalid}`, count);
  }
  const read = changes.map((change, at) => readChange(change, `changes[${at}]`));
  return (
    read.find((change) => typeof change === "string") ?? {
      changes: read as RequestedChange[],
      force,
      ...(ifGroupId !== undefined && { ifGroupId }),
    }
  );
}

export function readTransferRequest(body: Uint8Array): TransferRequest | string {
  const { to, isChoice, isClaim } = fieldsIn(parseJson(body));
  if (to !== null && typeof to !== "string") return must("to", "the id of a voter, or null for any voter");
  return { to, ...(isChoice === true && { isChoice }), ...(isClaim === true && { isClaim }) };
}

/** Returns the paths of the fields in a body that `readChangeRequest` or `readTransferRequest` would ignore. */
export function unknownFields(body: Uint8Array, kind: "members" | "transfer"): readonly string[] {
  const beyond = (value: unknown, path: string, known: readonly string[]): string[] =>
    Object.keys(fieldsIn(value)).flatMap((name) => (known.includes(name) ? [] : path + name));
  const request = fieldsIn(parseJson(body));
  if (kind === "transfer") return beyond(request, "", ["to", "isChoice", "isClaim"]);
  const changes: unknown[] = Array.isArray(request["changes"]) ? request["changes"] : [];
  return [
    ...beyond(request, "", ["changes", "force", "settings", "marks", "ifMarks", "ifGroupId"]),
    ...beyond(request["settings"], "settings.", [...limits, "marks"]),
    ...changes.flatMap((one, at) =>
      beyond(one, `changes[${at}].`, ["action", "id", "role", "promote", "locationHint"]),
    ),
  ];
}

function readChange(value: unknown, path: string): RequestedChange | string {
  const { action, id, role, promote, locationHint } = fieldsIn(value);
  if (typeof id !== "string") return must(`${path}.id`, "the id of a node");
  if (action === "remove" || action === "promote" || action === "demote") return { action, id };
  if (action !== "add") return must(`${path}.action`, '"add", "remove", "promote" or "demote"');
  if (role !== "voter" && role !== "learner") return must(`${path}.role`, '"voter" or "learner"');
  if (typeof promote !== "boolean") return must(`${path}.promote`, "true or false");
  if (locationHint === undefined) return { action, id, role, promote };
  if (typeof locationHint !== "string") return must(`${path}.locationHint`, 'a region, such as "weur"');
  return { action, id, role, promote, locationHint };
}

const limits = ["keepRevisions", "keepMs", "maxBytes"];
const count = "an integer from 0 on";
const must = (field: string, expected: string): string => `The field ${field} must be ${expected}.`;
