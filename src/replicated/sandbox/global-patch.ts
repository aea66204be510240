/** Replaces globals for a while. */

export class Loan {
  private readonly undo: (() => void)[] = [];

  get isOpen(): boolean {
    return this.undo.length > 0;
  }

  /** A library can keep the function, as `uuid` does at its first use. After the loan it stands for the present one. */
  lend(owner: object, name: string, during: (...args: never[]) => unknown): void {
    const present = (): typeof during => (this.isOpen ? during : (Reflect.get(owner, name) as typeof during));
    this.replace(owner, name, function (...args: unknown[]): unknown {
      return Reflect.apply(present(), owner, args) as unknown;
    });
  }

  replace(owner: object, name: string, value: unknown): void {
    const before = Object.getOwnPropertyDescriptor(owner, name);
    const enumerable = before?.enumerable ?? true;
    Object.defineProperty(owner, name, { value, configurable: true, writable: true, enumerable });
    this.undo.push(() => {
      if (before === undefined) Reflect.deleteProperty(owner, name);
      else Object.defineProperty(owner, name, before);
    });
  }

  end(): void {
    for (const restore of this.undo.splice(0).toReversed()) restore();
  }
}
