/** Recognizes the values that `JSON.stringify` writes as `null` or `{}`, or otherwise without their content. */

/**
 * Returns the reason to refuse a value, such as "has NaN in `price`, which JSON can't store. …", or undefined if JSON
 * keeps it. It does not look into the value's fields.
 *
 * @param fieldOf returns where the value lies, or "" for the whole value
 */
export function jsonLossOf(value: unknown, fieldOf: () => string): string | undefined {
  const [kind, remedy] = lossOf(value) ?? [];
  if (kind === undefined) return undefined;
  const field = fieldOf();
  return `${field ? `has ${kind} in \`${field}\`` : `is ${kind}`}, which JSON can't store. ${remedy}`;
}

const promise = ["a promise", "Await it."] as const;

function lossOf(value: unknown): readonly [kind: string, remedy: string] | undefined {
  if (typeof value === "number") return Number.isFinite(value) ? undefined : [String(value), "Use null or text."];
  if (typeof value === "symbol") return ["a symbol", "Use text, or leave it out."];
  // The promise of a call over RPC is a function.
  if (typeof value === "function" && typeof Reflect.get(value, "then") === "function") return promise;
  if (typeof value !== "object" || value === null) return undefined;
  const type = Object.prototype.toString.call(value).slice(8, -1);
  if (type === "Object" || type === "Array") return undefined;
  if (type === "Date") return Number.isNaN(Number(value)) ? ["Invalid Date", "Use null or text."] : undefined;
  if (ArrayBuffer.isView(value) || type === "ArrayBuffer") return ["bytes", "Encode them in base64."];
  if (type === "Map") return ["a Map", "Use Object.fromEntries(map)."];
  if (type === "Set") return ["a Set", "Use [...set]."];
  if (type === "Promise") return promise;
  if (value instanceof Error || type === "Error") return ["an error", "Use its message."];
  // The classes of the platform, such as Response and Headers, name their type and have no fields.
  const isOpaque = type === "RegExp" || (Symbol.toStringTag in value && Object.keys(value).length === 0);
  return isOpaque ? [`an instance of ${type}`, "Convert it to plain data."] : undefined;
}

/**
 * Returns the first reason to refuse a value that may have come through RPC. RPC turns an object's own `toJSON` into a
 * call to the other Worker, which runs without `this`.
 *
 * @param check finds further reasons, as `jsonLossOf` does
 */
export function lossOverRpc(whole: unknown, check?: typeof jsonLossOf): string | undefined {
  const seen = new Set<unknown>();
  const visit = (value: unknown, path: readonly PropertyKey[]): string | undefined => {
    const loss = check?.(value, () => pathText(path));
    if (loss !== undefined || typeof value !== "object" || value === null || seen.has(value)) return loss;
    seen.add(value);
    for (const [name, field] of Object.entries(value)) {
      const found =
        name === "toJSON" && typeof field === "function"
          ? `has the method \`${pathText([...path, name])}\`, which can't run over RPC. Pass its result instead.`
          : visit(field, [...path, Array.isArray(value) ? Number(name) : name]);
      if (found !== undefined) return found;
    }
    return undefined;
  };
  return visit(whole, []);
}

/** Such as `items[2].price`. */
export function pathText(path: readonly PropertyKey[]): string {
  return path
    .map((name, at) => (typeof name === "number" ? `[${name}]` : `${at > 0 ? "." : ""}${String(name)}`))
    .join("");
}
