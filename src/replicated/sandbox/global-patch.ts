/** Replaces globals for a while. */

import { endLostRun } from "./lost-run.ts";

export class Loan {
  private readonly undo: (() => void)[] = [];

  get isOpen(): boolean {
    return this.undo.length > 0;
  }

  /** A library can keep the function, as `uuid` does at its first use. After the loan it stands for the present one. */
  lend(owner: object, name: string, during: (...args: never[]) => unknown): void {
    const present = (): typeof during => (this.isOpen ? during : (Reflect.get(owner, name) as typeof during));
    const value = function (...args: unknown[]): unknown {
      endLostRun();
      return Reflect.apply(present(), owner, args) as unknown;
    };
    this.define(owner, name, { value, writable: true });
  }

  /** For an object or a class. */
  replace(owner: object, name: string, during: unknown): void {
    let value = during;
    const get = (): unknown => {
      endLostRun();
      return this.isOpen ? value : Reflect.get(owner, name);
    };
    this.define(owner, name, { get, set: (next: unknown) => void (value = next) });
  }

  private define(owner: object, name: string, property: PropertyDescriptor): void {
    const before = Object.getOwnPropertyDescriptor(owner, name);
    Object.defineProperty(owner, name, { ...property, configurable: true, enumerable: before?.enumerable ?? true });
    this.undo.push(() => {
      if (before === undefined) Reflect.deleteProperty(owner, name);
      else Object.defineProperty(owner, name, before);
    });
  }

  end(): void {
    for (const restore of this.undo.splice(0).toReversed()) restore();
  }
}
