/** Tests how fast the Worker sends over a WebSocket. */

import { expect, onTestFinished, test, vi } from "vitest";
import { SocketPace } from "../../../src/store/etcd/socket-pace.ts";
import { useBudget } from "../../harness/use-budget.ts";

const mebi = 1024 * 1024;

test("a socket sends 24 MiB in a period, and delays no socket that sends little", async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const budget = useBudget();
  const [busy, quiet, end] = [new SocketPace(), new SocketPace(), new AbortController()];
  let messages = 0;
  const sending = (async () => {
    for (; !end.signal.aborted; await busy.sent(mebi, end.signal)) messages += 1;
  })();
  await vi.advanceTimersByTimeAsync(9000);
  expect([messages, budget.usedBytes("paced")]).toEqual([24, 24 * mebi]);
  await quiet.sent(1000, end.signal);
  await vi.advanceTimersByTimeAsync(2000);
  expect(messages).toBe(48);
  end.abort();
  await vi.advanceTimersByTimeAsync(10_000);
  await sending;
  expect(budget.usedBytes("paced")).toBe(0);
});
