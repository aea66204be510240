/** A map that holds a limited number of entries. */

/** When it is full, a new key replaces the one that was set longest ago. */
export class BoundedMap<Key, Value> extends Map<Key, Value> {
  private readonly maxSize: number;

  constructor(maxSize: number) {
    super();
    this.maxSize = maxSize;
  }

  override set(key: Key, value: Value): this {
    this.delete(key);
    if (this.size >= this.maxSize) this.delete(this.keys().next().value as Key);
    return super.set(key, value);
  }

  /** Returns the value of a key, which is created if it is missing. */
  ensure(key: Key, create: () => Value): Value {
    const known = this.get(key);
    if (known !== undefined) return known;
    const created = create();
    this.set(key, created);
    return created;
  }
}
