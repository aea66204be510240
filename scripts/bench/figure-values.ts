/** Prints the values of a figure, alone or beside those of an earlier commit. */

interface Named {
  readonly name: string;
  readonly unit: string;
}

interface Values {
  readonly values: readonly number[];
  readonly parts?: Readonly<Record<string, readonly number[]>>;
}

const tolerance = 1 / 20;

export interface Line {
  readonly name: string;
  readonly former: string;
  readonly now: string;
  readonly verdict: "" | "better" | "worse" | "not compared";
}

/** Whether more is better. */
export function isRate({ unit }: Named): boolean {
  return unit === "a second" || unit === "MB/s";
}

export function formatValues(values: readonly number[], { unit, name }: Named): string {
  const texts = values.map((value) => value.toFixed(unit === "$" || unit === "calls" ? 2 : unit === "MB/s" ? 1 : 0));
  if (unit === "$") return `$${texts.join(" / ")}`;
  if (name.endsWith("failed writes")) return texts.join(" ms, ");
  return `${texts.join(" / ")}${unit === "times" ? "" : ` ${unit}`}`;
}

/** Returns a line for the figure, and one for each of its parts. A text is the error of the former scene. */
export function compare(figure: Named, former: Values | string, now: Values): Line[] {
  const format = (values: readonly number[]): string => formatValues(values, figure);
  if (typeof former === "string") {
    return [{ name: figure.name, former, now: format(now.values), verdict: "not compared" }];
  }
  // A ratio of two values that print alike says nothing: a cached read takes 0.1 ms or 0.2 ms.
  const exceeds = (values: readonly number[], bases: readonly number[]): boolean =>
    bases.some((base, at) => {
      const value = values[at] ?? base;
      return value > base + Math.abs(base) * tolerance && format([value]) !== format([base]);
    });
  const lineOf = (name: string, before: readonly number[], after: readonly number[]): Line => {
    const [rose, fell] = [exceeds(after, before), exceeds(before, after)];
    const [isBetter, isWorse] = isRate(figure) ? [rose, fell] : [fell, rose];
    return { name, former: format(before), now: format(after), verdict: isWorse ? "worse" : isBetter ? "better" : "" };
  };
  const parts = Object.entries(now.parts ?? {}).map(([name, part]) => lineOf(name, former.parts?.[name] ?? [], part));
  return [lineOf(figure.name, former.values, now.values), ...parts];
}
