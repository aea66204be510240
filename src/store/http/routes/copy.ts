/**
 * `POST /copy` and `POST /move`: give keys another name, with all that belongs to them.
 *
 * A key is copied with its value, content type, metadata and TTL. A prefix can have more keys than one transaction can
 * write, so each request handles one page, and returns a cursor for the next.
 */

import { equalBytes } from "../../../support/bytes/compare.ts";
import { nextPage } from "../../service/copy/copy.ts";
import { type Copy, existingChoices } from "../../service/copy/plan.ts";
import { companionPrefix, companionPrefixes } from "../../model/companions.ts";
import { maxPageValueBytes } from "../../model/limits.ts";
import type { GroupRequest } from "../group-request.ts";
import { readJsonBody } from "../body/json-body.ts";
import { Fields, type Wording } from "../body/json-fields.ts";
import { memoryOf, type RequestMemory } from "../body/request-memory.ts";
import { idempotencyOf } from "../headers.ts";
import { moveFields } from "../accepted.ts";
import { readKey } from "../operations.ts";
import { decodeCursor, encodeCursor } from "../parameters.ts";
import { jsonResponse } from "../respond.ts";
import { resource } from "./resource.ts";
import { spell } from "../../../group/base/advice.ts";
import { httpAdvice } from "../advice.ts";
import { term } from "../../model/terms.ts";

export const copyRoutes = [
  resource("/copy", { POST: { hasBody: true, handle: (request) => copyKeys(request, false) } }),
  resource("/move", { POST: { hasBody: true, handle: (request) => copyKeys(request, true) } }),
];

async function copyKeys({ request, headers, store }: GroupRequest, moves: boolean): Promise<Response> {
  const { generation, ...copy } = readCopy(await readJsonBody(request), moves);
  if (generation !== undefined) store.target.writes?.generations.set(store.target.group, generation);
  await reservePage(copy, memoryOf(request));
  const { copied, skipped, expired, next, revision, position, warning } = await nextPage(
    store,
    copy,
    idempotencyOf(headers),
  );
  const cursor = next === null ? null : `${encodeCursor(next)}.${position.generation}`;
  const spelled = warning === undefined ? undefined : spell(warning, httpAdvice);
  return jsonResponse(200, { keys: copied, skipped, expired, cursor, revision, warning: spelled }, position);
}

/**
 * Reserves memory for one page of a prefix. A node's answer normally counts only until the next call to a node, but a
 * copy retains its page and builds a transaction from it.
 */
export async function reservePage({ isPrefix }: Copy, memory: RequestMemory): Promise<void> {
  if (isPrefix) await memory.reserve(maxPageValueBytes);
}

/**
 * Validates the body of a copy or a move, or the arguments of the binding's methods. A cursor includes the group's
 * generation, so the next page can't be written to a group that has since taken its place under the same name.
 */
export function readCopy(body: unknown, moves: boolean, wording?: Wording): Copy & { readonly generation?: number } {
  const fields: Fields = new Fields(body, "", moves ? moveFields : [...moveFields, "revision"], wording);
  const isPrefix = fields.has("prefix");
  if (isPrefix === fields.has("key")) fields.refuseAll("must have either key or prefix");
  const [from, to] = [readKey(fields, isPrefix ? "prefix" : "key"), readKey(fields, "to")];
  const revision = fields.number("revision");
  if (fields.has("revision") && revision === 0) fields.refuse("revision", "must be a positive integer");
  if (revision === 0 && equalBytes(isPrefix ? to.subarray(0, from.length) : to, from)) {
    const [rule, source] = isPrefix ? ["must not begin with", "prefix"] : ["must differ from", "key"];
    fields.refuse("to", (door) => {
      const exception = moves ? "" : `, unless ${term(door, "field", "revision")} is given`;
      return `${rule} ${term(door, "field", source)}${exception}`;
    });
  }
  const existing = fields.choice("existing", existingChoices) ?? "refuse";
  return {
    from,
    to,
    isPrefix,
    moves,
    revision,
    existing,
    ...readCursor(
      fields,
      isPrefix ? [from, ...(equalBytes(from, to) || companionPrefix(to) === null ? [] : companionPrefixes(from))] : [],
    ),
  };
}

function readCursor(
  fields: Fields,
  prefixes: readonly Uint8Array[],
): { after: Uint8Array | null; generation?: number } {
  if ((fields.text("cursor") ?? "") === "") return { after: null };
  const [, text = "", digits] = /^(.+)\.(\d{1,15})$/.exec(fields.text("cursor") ?? "") ?? [];
  const [after, generation] = [decodeCursor(text), Number(digits)];
  if (after && prefixes.some((prefix) => equalBytes(after.subarray(0, prefix.length), prefix))) {
    return { after, generation };
  }
  return fields.refuse("cursor", "must come from an earlier page of this prefix");
}
