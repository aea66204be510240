/** Compares a response with a recorded one that contains placeholders. */

/** Values of earlier responses by name. */
export type Variables = Map<string, string>;

export interface Rules {
  /** Additional fields and items are allowed. */
  readonly subset: boolean;
  readonly variables: Variables;
}

const relative = /^<R([+-]\d+)>$/;
const decimal = /^-?\d+$/;

/** Returns the first difference; undefined if there is none. */
export function difference(expected: unknown, actual: unknown, rules: Rules, path = "answer"): string | undefined {
  if (Array.isArray(expected)) return listDifference(expected, actual, rules, path);
  if (typeof expected === "object" && expected !== null) {
    return objectDifference(expected as Readonly<Record<string, unknown>>, actual, rules, path);
  }
  const wanted = typeof expected === "string" ? fill(expected, rules.variables) : expected;
  return isMatch(wanted, actual) ? undefined : `${path} is ${show(actual)} instead of ${show(wanted)}`;
}

/** Replaces `<$name>` and relative revisions. */
export function fill(text: string, variables: Variables): string {
  const base = Number(variables.get("R") ?? Number.NaN);
  return text
    .replaceAll(/<R([+-]\d+)>/g, (_, offset: string) => String(base + Number(offset)))
    .replaceAll(/<\$(\w+)>/g, (_, name: string) => variables.get(name) ?? "");
}

/** Replaces revisions with relative ones, and the values of the varying fields with their types. */
export function withPlaceholders(response: unknown, varying: readonly string[], variables: Variables): unknown {
  const replace = (value: unknown, field: string): unknown => {
    if (Array.isArray(value)) return value.map((item) => replace(item, field));
    if (typeof value === "object" && value !== null) {
      return Object.fromEntries(Object.entries(value).map(([name, item]) => [name, replace(item, name)]));
    }
    if (varying.includes(field)) return ["<num>", "<int>", "<str>"].find((type) => isMatch(type, value)) ?? value;
    return field.endsWith("revision") ? `<R+${Number(value) - Number(variables.get("R"))}>` : value;
  };
  return replace(response, "");
}

function isMatch(wanted: unknown, actual: unknown): boolean {
  switch (wanted) {
    case "any":
      return true;
    case "<num>":
      return typeof actual === "string" && decimal.test(actual);
    case "<int>":
      return typeof actual === "number";
    case "<str>":
      return typeof actual === "string" && actual !== "";
    default:
      return wanted === actual && !(typeof wanted === "string" && relative.test(wanted));
  }
}

function listDifference(expected: readonly unknown[], actual: unknown, rules: Rules, path: string): string | undefined {
  if (!Array.isArray(actual)) return `${path} is ${show(actual)} instead of a list`;
  const isLongEnough = rules.subset ? actual.length >= expected.length : actual.length === expected.length;
  if (!isLongEnough) return `${path} has ${actual.length} items instead of ${expected.length}: ${show(actual)}`;
  return first(expected.map((item, at) => difference(item, actual[at], rules, `${path}[${at}]`)));
}

function objectDifference(
  expected: Readonly<Record<string, unknown>>,
  actual: unknown,
  rules: Rules,
  path: string,
): string | undefined {
  if (typeof actual !== "object" || actual === null || Array.isArray(actual)) {
    return `${path} is ${show(actual)} instead of an object`;
  }
  const fields = actual as Readonly<Record<string, unknown>>;
  const surplus = Object.keys(fields).filter((name) => !(name in expected));
  if (surplus.length > 0 && !rules.subset) return `${path} has ${surplus.join(", ")} in addition`;
  return first(
    Object.entries(expected).map(([name, value]) => {
      // Newer versions of etcd leave this field out of errors.
      if (name === "error" && !(name in fields)) return undefined;
      if (!(name in fields)) return `${path} has no ${name}`;
      return difference(value, fields[name], rules, `${path}.${name}`);
    }),
  );
}

function first(differences: readonly (string | undefined)[]): string | undefined {
  return differences.find((found) => found !== undefined);
}

function show(value: unknown): string {
  const text = value === undefined ? "nothing" : JSON.stringify(value);
  return text.length > 300 ? `${text.slice(0, 300)}…` : text;
}
