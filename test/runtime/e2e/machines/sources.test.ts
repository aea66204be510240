/** Tests that `apply` meets no clock or generator of the newest workerd that nobody has considered. */

import { afterAll, expect, test } from "vitest";
import workerd from "workerd/package.json" with { type: "json" };
import { startWorkers } from "../../../../src/tools/local/local-worker.ts";
import { Random } from "../../../simulation/core/random.ts";
import type { Step } from "../../workers/sources-worker.ts";
import { cryptoExports, globals } from "./verdicts.ts";

// workerd takes dates up to two weeks after its release, and none in the future.
const releasedMs = Date.parse(workerd.version.replace(/^1\.(\d{4})(\d\d)(\d\d).*/, "$1-$2-$3"));
const compatibilityDate = new Date(Math.min(releasedMs + 14 * 86_400_000, Date.now())).toISOString().slice(0, 10);
const nodes = ["first", "second"];
const entry = "test/runtime/workers/sources-worker.ts";
const miniflare = await startWorkers(nodes.map((name) => ({ name, entry, compatibilityDate })));
afterAll(() => miniflare.dispose());

const wordsOf = (...texts: string[]): string[] => texts.join(" ").match(/\w+/g) ?? [];
const same = wordsOf(globals.same, cryptoExports.same);

async function ask<Answer>(node: string, steps?: readonly Step[]): Promise<Answer> {
  const url = await miniflare.unsafeGetDirectURL(node);
  return await (await fetch(url, steps && { method: "POST", body: JSON.stringify(steps) })).json<Answer>();
}

test("each global and each export of node:crypto has one verdict", async () => {
  const found = await ask<Record<"globals" | "exports" | "read", string[]>>("first");
  expect([...new Set(found.globals)].toSorted()).toEqual(wordsOf(...Object.values(globals)).toSorted());
  expect(found.exports.toSorted()).toEqual(wordsOf(...Object.values(cryptoExports)).toSorted());
  expect(found.read).toEqual(same);
});

test("a command reads the same in two isolates, whatever else each has read", async () => {
  const random = new Random(1);
  const some = (): string[] => Array.from({ length: 6 }, () => random.pick(same));
  const commands = Array.from({ length: 40 }, (_, seed) => ({ names: seed === 0 ? same : some(), seed }));
  const plain = await ask<string[][][]>("first", commands);
  const steps = commands.flatMap((command): Step[] => [{ names: command.seed === 0 ? same : some() }, command]);
  const mixed = await ask<string[][][]>("second", steps);
  const named = (all: string[][][]) => all.map((values, at) => values.map((one, to) => [commands[at]!.names[to], one]));
  expect(named(mixed.filter((_, at) => at % 2 === 1))).toEqual(named(plain));
});

test("the clocks show the command's time, and `randomInt` stays random outside of it", async () => {
  const command = { names: ["Temporal", "File", "randomInt"], seed: 7 };
  const [inside, outside, , again] = await ask<string[][][]>(
    "first",
    [0, 1].flatMap(() => [command, { names: command.names }]),
  );
  const shown = [
    ["1970-01-01", "00:00:00.007", "+00:00[UTC]"],
    ["1970-01-01", "05:30:00.007", "+05:30[Asia/Kathmandu]"],
    ["1969-12-31", "19:00:00.007", "-05:00[America/Lima]"],
  ].flatMap(([date, time, zone]) => [date, time, `${date}T${time}`, `${date}T${time}${zone}`]);
  expect(new Set(inside![0])).toEqual(new Set(["1970-01-01T00:00:00.007Z", "UTC", ...shown]));
  expect(inside![1]).toEqual(["7", "7"]);
  expect(Date.parse(outside![0]![0]!)).toBeGreaterThan(Date.UTC(2026, 0));
  expect(new Set([inside, outside, again].map((values) => values![2]![2])).size).toBe(3);
  expect(new Set(inside![2]![2]!.split(",")).size).toBe(9);
});
