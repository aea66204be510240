/** Splits the backup of a partitioned store, which is the exports of its partitions one after another. */

import { createReadStream } from "node:fs";
import { parsePartition } from "../../../client/base/partition-name.ts";
import { withCopy } from "../files/paths.ts";
import { plainBytes } from "./file-bytes.ts";

/** Runs `action` with a file that has only the exports of one partition. */
export type WithPart = <Result>(action: (path: string) => Promise<Result>) => Promise<Result>;

/** A key or value has no raw line end, so this matches only the first line of an export. */
const header = /\n\{"export":\{"format":\d+,"group":"([\w.-]+)"/g;
const maxHeaderLength = 128;

interface Section {
  readonly group: string;
  readonly start: number;
}

async function sectionsOf(path: string): Promise<Section[]> {
  const groups = new Map<number, string>();
  let [text, offset] = ["\n", 0];
  for await (const chunk of plainBytes(path)) {
    text += Buffer.from(chunk).toString("latin1");
    for (const { 1: group = "", index } of text.matchAll(header)) groups.set(offset + index, group);
    offset += Math.max(0, text.length - maxHeaderLength);
    text = text.slice(-maxHeaderLength);
  }
  return [...groups].map(([start, group]) => ({ start, group }));
}

/**
 * Splits the file by partition, and passes the parts to `action`. The map is empty unless all groups in the file are
 * partitions of one name.
 */
export async function withParts<Result>(
  path: string,
  action: (parts: ReadonlyMap<number, WithPart>) => Promise<Result>,
): Promise<Result> {
  const sections = await sectionsOf(path);
  const partitions = sections.map(({ group }) => parsePartition(group));
  const [first] = partitions;
  if (!first || partitions.some((one) => one?.base !== first.base || one.count !== first.count)) {
    return await action(new Map());
  }
  return await withCopy(plainBytes(path), async (plain) => {
    async function* bytesOf(index: number): AsyncGenerator<Uint8Array, void> {
      for (const [at, { start }] of sections.entries()) {
        if (partitions[at]?.index !== index) continue;
        yield* createReadStream(plain, { start, end: (sections[at + 1]?.start ?? Infinity) - 1 });
      }
    }
    const indexes = partitions.flatMap((one) => one?.index ?? []);
    return await action(
      new Map(indexes.map((index): [number, WithPart] => [index, (use) => withCopy(bytesOf(index), use)])),
    );
  });
}
