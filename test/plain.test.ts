/** Tests `durable-raft/plain` in Node, where tests construct the class and mock its binding. */

import { expect, test, vi } from "vitest";
import type * as library from "../src/index.ts";
import * as plain from "../src/plain.ts";

const { movable, replicas, replicate } = plain as unknown as typeof library;

test("the exported classes have the methods of the plain one", () => {
  class Plain {
    greet(): string {
      return "hello";
    }
  }
  for (const Exported of [replicate(Plain), movable(Plain, { to: "ROOM" })]) {
    expect(new Exported({} as DurableObjectState, {}).greet()).toBe("hello");
  }
});

test("a mock whose ids are strings gets the calls that it got before", () => {
  const mock = { idFromName: vi.fn((name: string) => `id of ${name}`), get: vi.fn((id: string) => ({ id })) };
  const rooms = replicas(mock);
  expect(rooms.get(rooms.idFromName("a"))).toEqual({ id: "id of a" });
  expect([mock.idFromName.mock.calls, mock.get.mock.calls]).toEqual([[["a"]], [["id of a"]]]);
  expect(rooms.getByName("b")).toEqual({ id: "id of b" });
});

test("a binding that a test leaves out stays undefined", () => {
  expect(plain.replicas(undefined)).toBeUndefined();
});
