/** Tests that each member of the platform's API is compared with a plain object, or stands in the manual's table of differences. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { projectPath } from "../../../harness/source-tree.ts";
import { drawnMembers } from "./random-stories/drawn.ts";
import { callerMembers } from "./twins/caller-stories.ts";
import { attempts, harmless, refusals } from "./twins/differences.ts";
import { platformHooks, platformMembers } from "./twins/platform-members.ts";

const read = (path: string): string => readFileSync(join(projectPath, path), "utf8");
const types = read("node_modules/@cloudflare/workers-types/index.d.ts");
/** twins-callers.test.ts tries each of them. */
const refused = Object.keys(attempts).filter((name) => name.includes("."));
/** The room of the random stories has these handlers. */
const handlers = ["fetch", "alarm", "webSocketMessage", "webSocketClose", "webSocketError"].map(
  (name) => `hooks.${name}`,
);
const known = new Set([...drawnMembers, ...callerMembers, ...handlers, ...refused, ...Object.values(harmless).flat()]);
const installed = (source: string): string[] =>
  [...platformMembers(source, refused), ...platformHooks(source)].toSorted();

test("each member, option and hook of the installed types is drawn by the stories, refused, or listed as harmless", () => {
  expect(installed(types)).toEqual([...known].toSorted());
});

test("a new member or hook of the platform is found, with its options and in a base type", () => {
  const later = `${types}
    interface DurableObjectStorage { pack(options?: PackOptions, more?: { isFast: boolean }): void }
    interface PackOptions extends Levelled {}
    interface Levelled { level?: number }
    interface DurableObjectState { readonly region: string }
    interface DurableObject { wake?(): void }
    declare namespace CloudflareWorkersModule {
      export abstract class DurableObject { drain?(): void }
      export const restore: unique symbol;
    }
    declare module "cloudflare:durable-objects" { export function pinned(): void }`;
  expect(installed(later).filter((name) => !known.has(name))).toEqual([
    "DurableObjectState.region",
    "DurableObjectStorage.pack",
    "DurableObjectStorage.pack.isFast",
    "PackOptions.level",
    "hooks.drain",
    "hooks.pinned",
    "hooks.restore",
    "hooks.wake",
  ]);
});

test("the table in reference/classes.md has exactly the refusals, with their remedies, and the harmless differences", () => {
  const rows = read("docs/reference/classes.md")
    .replace(/\n### [^]*/, "")
    .split("\n")
    .filter((line) => line.startsWith("|"))
    .slice(2);
  expect(rows.map((row) => row.split(/ *\| */).slice(1, -1))).toEqual([
    ...Object.entries(refusals).map(([name, { remedy }]) => [
      name,
      "throws",
      expect.stringContaining(remedy) as unknown,
    ]),
    ...Object.keys(harmless).map((name) => [name, "differs", expect.any(String) as unknown]),
  ]);
});
