/** Tests how long a stream without messages stays open for a reader who may no longer read it. */

import { getEventListeners } from "node:events";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { accessTo } from "../../../../src/store/service/access/access.ts";
import { guarded } from "../../../../src/store/service/access/permit.ts";
import { ApiError } from "../../../../src/group/base/errors.ts";
import type { NodeStream } from "../../../../src/group/streams/node-stream.ts";
import { AuthorizedStream } from "../../../../src/group/streams/subscription.ts";
import { encodeWatchRequest } from "../../../../src/store/model/watch-codec.ts";
import { allKeys } from "../../../../src/store/model/operations.ts";
import { FakeNamespace } from "../../../group/fake-namespace.ts";

beforeEach(() => void vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "Date"] }));
afterEach(() => void vi.useRealTimers());

test("an hour, and a valid reader goes on", async () => {
  const ended = vi.fn<NodeStream["cancel"]>();
  const silent = { next: () => new Promise(() => undefined), cancel: ended } as unknown as NodeStream;
  const position = { node: "n1", term: "1", index: "7", leader: "n1", generation: 0 };
  const quotas = { keys: 0, bytes: 0, requestsPerSecond: 0 };
  const grant = {
    name: "ann",
    role: "reader",
    groups: ["*"],
    prefixes: [],
    expiresAtMs: null,
    quotas,
    scope: "1",
  } as const;
  const access = accessTo(grant);
  const renew = vi.fn(() => Promise.resolve(access));
  const target = { ...new FakeNamespace().target(), access: guarded({ ...access, renew }) };
  const flags = { format: "binary", startRevision: 0, withPrevious: false, noPut: false, noDelete: false } as const;
  const request = encodeWatchRequest({ ...allKeys, ...flags, progressMs: 0, fragment: true });
  const first = { kind: "open", opened: silent, position } as const;
  const { signal } = new AbortController();
  const stream = new AuthorizedStream(
    first,
    { request, signal, resume: () => request },
    () => Promise.resolve(first),
    target,
  );
  const next = stream.next().catch((error: unknown) => error);
  await vi.advanceTimersByTimeAsync(3_599_999);
  expect(renew).not.toHaveBeenCalled();
  await vi.advanceTimersByTimeAsync(1);
  expect([renew.mock.calls.length, ended.mock.calls.length]).toEqual([1, 0]);
  renew.mockRejectedValue(new ApiError("unauthorized", "revoked"));
  await vi.advanceTimersByTimeAsync(3_600_000);
  expect(await next).toMatchObject({ code: "unauthorized" });
  expect(ended).toHaveBeenCalledOnce();
  expect(getEventListeners(signal, "abort")).toEqual([]);
});
