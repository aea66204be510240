/** Tests the division of a backup file by partition. */

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { gzipSync } from "node:zlib";
import { expect, onTestFinished, test } from "vitest";
import { exportFormat, ExportWriter } from "../../../../src/store/backup/format/export-writer.ts";
import { withParts } from "../../../../src/tools/cli/restore/partition-file.ts";

/** Node.js reads a file in chunks of this size, and decompresses it in quarters of it. */
const chunkBytes = 64 * 1024;

function headerOf(partition: number): string {
  const group = `${"g".repeat(58)}._p2.${partition}`;
  const writer = new ExportWriter({ format: exportFormat, group, prefix: new Uint8Array(), revision: 1, timeMs: 0 });
  return new TextDecoder().decode(writer.take());
}

test.each(["plain", "compressed"])(
  "each partition gets its own exports, wherever a chunk of a %s file ends in a header",
  async (kind) => {
    const folder = mkdtempSync(`${tmpdir()}/partition-file-`);
    onTestFinished(() => rmSync(folder, { recursive: true }));
    // Each export is one byte shorter than a chunk, so each chunk ends one byte further into a header.
    const exports = Array.from(
      { length: headerOf(0).length + 1 },
      (_, at) => `${`${headerOf(at % 2)}${at}`.padEnd(chunkBytes - 2)}\n`,
    );
    writeFileSync(`${folder}/all`, kind === "plain" ? exports.join("") : gzipSync(exports.join("")));

    const found = await withParts(`${folder}/all`, (parts) =>
      Promise.all([0, 1].map(async (index) => await parts.get(index)?.(async (path) => readFileSync(path, "utf8")))),
    );
    const expected = [0, 1].map((index) => exports.filter((_, at) => at % 2 === index).join(""));
    const shortened = (text = ""): string => text.replaceAll(/ +/g, ({ length }) => `(${length} spaces)`);
    expect(found.map(shortened)).toEqual(expected.map(shortened));
  },
);
