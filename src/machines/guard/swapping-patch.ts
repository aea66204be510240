/**
 * Patches globals by assignment, which is cheap enough for each call of a state machine.
 *
 * A `GlobalPatch` adds and deletes properties, and turns them into accessors. V8 then discards the compiled code that reads
 * them. This patch only swaps the value, on the object that has the property. Between two patches each global is exactly as
 * other code has left it, so mocks and instrumentation work.
 */

import { GlobalPatch } from "../../node/sandbox/global-patch.ts";
import { endLostRun } from "../../node/sandbox/lost-run.ts";

export class SwappingPatch extends GlobalPatch {
  /** A value has no getter that could notice a lost run, so its members and its constructor do that. */
  override replace(owner: object, name: string, during: object): void {
    const before = Reflect.get(owner, name) as object;
    const present = (): object => {
      endLostRun();
      return this.isOpen ? during : before;
    };
    const value = new Proxy(during, {
      get(_, key) {
        const from = present();
        const member: unknown = Reflect.get(from, key);
        return typeof member === "function" && typeof from === "object" ? (member.bind(from) as unknown) : member;
      },
      construct: (_, args) => Reflect.construct(present() as () => unknown, args) as object,
    });
    this.swap(owner, name, value);
  }

  /** Like `replace`, for a value that works after the patch too. */
  swap(owner: object, name: string, value: unknown): void {
    this.define(owner, name, { value, writable: true });
  }

  protected override define(owner: object, name: string, property: PropertyDescriptor): void {
    let holder = owner;
    let before = Object.getOwnPropertyDescriptor(holder, name);
    // In workerd, `fetch` and `performance.now` are inherited.
    while (before === undefined && Reflect.getPrototypeOf(holder) !== null) {
      holder = Object.getPrototypeOf(holder) as object;
      before = Object.getOwnPropertyDescriptor(holder, name);
    }
    if (before?.writable !== true) return super.define(owner, name, property);
    const [values, saved] = [holder as Record<string, unknown>, before];
    values[name] = property.value;
    this.undo.push(() => {
      if (values[name] === property.value) values[name] = saved.value;
      else Object.defineProperty(values, name, saved);
    });
  }
}
