/** Tests that each kind of reference leaves a wrapped object as it leaves a plain one, and reports no write before its commit. */

import { expect, onTestFinished, test } from "vitest";
import { readDeployment } from "../../../harness/deployment.ts";
import { startWorkers } from "../../../../src/tools/local/local-worker.ts";
import { Random } from "../../../simulation/core/random.ts";
import { isLong } from "../../../harness/extent.ts";
import { steady } from "../../../harness/steady-timing.ts";
import { drawCrossings, refusalOf } from "./boundary/crossings.ts";

const { compatibilityDate, compatibilityFlags } = readDeployment();

/** The texts of errors can differ. */
function withoutMessages(outcome: string): string {
  return JSON.stringify(JSON.parse(outcome), (name, value: unknown) => name === "threw" || value);
}

test.each([
  { seed: 1, compatibilityDate, compatibilityFlags },
  // The platform then copies no fields of errors, and a call disposes the stubs among its arguments.
  { seed: 2, compatibilityDate: "2025-06-01", compatibilityFlags: ["nodejs_compat"] },
])(
  "a reference tells its receiver what that of a plain object does, and only after the commit, at $compatibilityDate",
  async ({ seed, ...settings }) => {
    const miniflare = await startWorkers([
      {
        name: "owners",
        entry: "test/runtime/e2e/wrapped/boundary/worker.ts",
        objects: { plain: "Plain", wrapped: "Wrapped" },
        variables: steady,
        ...settings,
      },
    ]);
    onTestFinished(() => miniflare.dispose());
    const url = await miniflare.unsafeGetDirectURL("owners");
    const differences: string[] = [];
    for (const crossing of drawCrossings(new Random(seed), isLong ? 1 : 0.15)) {
      const cross = async (twin: string): Promise<string> =>
        await (await fetch(url, { method: "POST", body: JSON.stringify({ ...crossing, twin }) })).text();
      const [plain, wrapped, refusal] = [await cross("plain"), await cross("wrapped"), refusalOf(crossing)];
      const holds =
        refusal === undefined ? withoutMessages(plain) === withoutMessages(wrapped) : wrapped.includes(refusal);
      if (!holds) differences.push(`${JSON.stringify(crossing)}: plain ${plain}, wrapped ${wrapped}`);
    }
    expect(differences.join("\n")).toBe("");
  },
  300_000,
);
