/** Tests the line that a long task draws on a terminal. */

import { expect, onTestFinished, test, vi } from "vitest";
import { ProgressLine } from "../../../../src/tools/cli/terminal/progress.ts";

test.each([
  [0, /^\[#{5}-{15}\] copying 50 of 200, 25%, .+ left$/],
  [31, /^\[#{5}-{15}\] copying$/],
])("draws a bar on a terminal that reports %i columns", (width, line) => {
  const { isTTY, columns } = process.stderr;
  onTestFinished(() => {
    Object.assign(process.stderr, { isTTY, columns });
    vi.restoreAllMocks();
  });
  Object.assign(process.stderr, { isTTY: true, columns: width });
  const write = vi.spyOn(process.stderr, "write").mockReturnValue(true);
  const now = vi.spyOn(performance, "now").mockReturnValue(0);
  const progress = new ProgressLine("copying", 200);
  now.mockReturnValue(2000);
  progress.update(50);
  expect(String(write.mock.lastCall?.[0]).replace("\r\u001B[K", "")).toMatch(line);
});
