/** Collects the licences of the packages in a bundle, which require their notices in each copy. */

import { readdirSync, readFileSync } from "node:fs";
import { resolve } from "node:path";
import type { Metafile } from "esbuild";
import { projectPath } from "./project-path.ts";

/**
 * Returns the notices as a comment, which can stand at the end of the bundle. It is empty if the bundle has only this
 * project's code. Throws if a package has no licence file.
 */
export function noticesOf({ outputs }: Metafile): string {
  const folders = Object.values(outputs)
    .flatMap(({ inputs }) => Object.keys(inputs))
    .flatMap((path) => /.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path)?.[0] ?? []);
  if (folders.length === 0) return "";
  const text = [...new Set(folders)].sort().map(noticeOf).join("\n\n");
  return `/*! This program contains the following packages.\n\n${text.replaceAll("*/", "* /")}\n*/\n`;
}

function noticeOf(folder: string): string {
  const read = (file: string): string => readFileSync(resolve(projectPath, folder, file), "utf8").trim();
  const { name, version } = JSON.parse(read("package.json")) as { readonly name: string; readonly version: string };
  const files = readdirSync(resolve(projectPath, folder)).filter((file) =>
    /^(?:licen[cs]e|copying|notice)\b/i.test(file),
  );
  if (files.length === 0) throw new Error(`${name} is bundled, but has no licence file`);
  return [`=== ${name} ${version} ===`, ...files.sort().map(read)].join("\n\n");
}
