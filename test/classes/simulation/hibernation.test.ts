/** Tests that each kind of class is refused if it has the hook `[onHibernate]`. twins-callers.test.ts uses the real symbol. */

import { expect, onTestFinished, test } from "vitest";
import { replicate, Replicated } from "../../../src/index.ts";
import { Callers } from "./callers.ts";

const onHibernate = Symbol("cloudflare:durable-objects:onHibernate");

class Room {
  visit(): void {}
}

class SavingRoom extends Room {
  [onHibernate](): void {}
}

class Inheriting extends SavingRoom {}

class Wrapper extends replicate(Room) {
  [onHibernate](): void {}
}

class Extending extends Replicated {
  readonly [onHibernate] = String;

  visit(): void {}
}

test.for([
  ["a wrapped class that inherits it", class extends replicate(Inheriting) {}],
  ["the class around a wrapped one", Wrapper],
  ["a Replicated class", Extending],
] as const)("the hook is refused in %s", async ([, nodeClass]) => {
  const callers = new Callers<Room>(1, nodeClass);
  onTestFinished(() => callers.deployment.close());
  await expect(callers.run(async () => await callers.get().visit())).rejects.toThrow("[onHibernate]() of");
});
