/** Reads and writes `released.txt`, where the parts of a subject share one line: `subject: part part`. */

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

const file = join(import.meta.dirname, "released.txt");

export function readReleased(): string[] {
  return (readFileSync(file, "utf8").match(/.+/g) ?? []).flatMap((line) => {
    const [subject = "", parts] = line.split(": ");
    return parts?.split(" ").map((part) => `${subject}: ${part}`) ?? [subject];
  });
}

export function writeReleased(names: readonly string[]): void {
  const pairs = names.toSorted().map((name) => name.split(": "));
  const lines = [...Map.groupBy(pairs, ([subject]) => subject)].map(([subject, all]) => {
    const parts = all.flatMap(([, part]) => part ?? []);
    return parts.length === 0 ? `${subject}\n` : `${subject}: ${parts.join(" ")}\n`;
  });
  writeFileSync(file, lines.join(""));
}
