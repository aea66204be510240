/**
 * Replaces globals by accessors, which return the replacements while a loan is open, and the originals otherwise.
 *
 * A `Loan` defines each global twice for each use, and V8 then discards the compiled code that reads it. A state machine
 * runs too often for that. Here a use only changes a variable, and other code still gets the original functions.
 */

import type { Lender } from "./global-patch.ts";
import { endLostRun } from "./lost-run.ts";

export class StandingLoan implements Lender {
  isOpen = false;
  private readonly accessors: { readonly owner: object; readonly name: string; readonly get: () => unknown }[] = [];
  private isAssigned = false;

  /** False once other code has replaced one of the globals, as fake timers do. A new loan is needed then. */
  get isIntact(): boolean {
    if (this.isAssigned) return false;
    return this.accessors.every(({ owner, name, get }) => Object.getOwnPropertyDescriptor(owner, name)?.get === get);
  }

  lend(owner: object, name: string, during: (...args: never[]) => unknown): void {
    const value = (...args: unknown[]): unknown =>
      Reflect.apply(this.lasts() ? during : (Reflect.get(owner, name) as typeof during), owner, args);
    this.define(owner, name, value, () => this.isOpen);
  }

  replace(owner: object, name: string, during: unknown): void {
    this.define(owner, name, during, () => this.lasts());
  }

  private lasts(): boolean {
    if (this.isOpen) endLostRun();
    return this.isOpen;
  }

  private define(owner: object, name: string, during: unknown, isLent: () => boolean): void {
    const values = { real: Reflect.get(owner, name) as unknown, during };
    const get = (): unknown => (isLent() ? values.during : values.real);
    const assign = (value: unknown): void => {
      values[this.lasts() ? "during" : "real"] = value;
      this.isAssigned = true;
    };
    function set(this: object, value: unknown): void {
      // An object that inherits the property gets its own, as it would without a setter.
      if (Object.hasOwn(this, name)) assign(value);
      else Object.defineProperty(this, name, { value, configurable: true, enumerable: true, writable: true });
    }
    const enumerable = Object.getOwnPropertyDescriptor(owner, name)?.enumerable ?? false;
    Object.defineProperty(owner, name, { get, set, configurable: true, enumerable });
    this.accessors.push({ owner, name, get });
  }
}
