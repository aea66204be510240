/**
 * Finds the namespaces of a move by their ids, because a binding can be renamed or given another class.
 *
 * `movable(Class, { to: "CART" })` names the replicated class by its binding. Suppose that an object has moved there,
 * and a later deploy points `CART` at another class. If the old object forwarded its calls by that name, they would
 * reach an empty object. So it stores the id of the namespace as its `Home`, and `Mover` asks this class which binding
 * leads there at present.
 */

import { isNamespace } from "../../support/settings/env.ts";
import { movingBack } from "../base/move-back.ts";
import { isIdOf, namespaceId } from "../caller/moving.ts";
import { real } from "../sandbox/deferred-calls.ts";

/** The class to which an object has moved. */
export interface Home {
  /** See `namespaceId`. */
  readonly id: string;
  /** The name of the class's binding at the time of the move. */
  readonly binding: string;
}

export class Bindings {
  private readonly own: DurableObjectId;
  private readonly env: object;
  private readonly to: string;

  /** @param own the id of the plain object */
  constructor(own: DurableObjectId, env: object, to: string) {
    this.own = own;
    this.env = env;
    this.to = to;
  }

  /** The binding of the plain class, if this Worker has one. */
  get ownNamespace(): DurableObjectNamespace | undefined {
    return this.find(Object.keys(this.env).find((name) => this.isOwn(name)) ?? "");
  }

  /** Where a move would go now. */
  get nextHome(): Home {
    return { id: namespaceId(this.namespaceOf()), binding: this.to };
  }

  /**
   * Returns the namespace of `home`, or without one the namespace that the option `to` names. A wrong `to` fails only
   * the move, and the object goes on serving.
   */
  namespaceOf(home?: Home): DurableObjectNamespace {
    const name = home === undefined ? this.to : this.nameOf(home);
    const namespace = this.find(name);
    if (namespace === undefined) {
      throw new TypeError(`movable() names ${name}, but the Worker has no Durable Object binding of that name.`);
    }
    if (home !== undefined || !this.isOwn(name)) return namespace;
    throw new TypeError(`movable() names ${name}, its own binding. Set "to" to the binding of the replicated class.`);
  }

  /**
   * Whether `RAFT_MOVE_BACK` asks for a move back. It can list the binding of the plain class or of the replicated
   * class.
   */
  movesBack(home?: Home): boolean {
    return movingBack(this.env).some(
      (name) => name === this.to || (home !== undefined && this.binds(name, home.id)) || this.isOwn(name),
    );
  }

  /** Throws an error if the caller would look for the object in another class than the one that gets or has it. */
  requireAgreement(callerId: string, home?: Home): void {
    if (callerId !== this.nextHome.id) {
      const called = this.nameWith(callerId) ?? "another class";
      throw new TypeError(
        `movable() names ${this.to}, but the caller passes ${called} to replicas(). Give both the same binding.`,
      );
    }
    if (home === undefined || home.id === callerId || this.movesBack(home)) return;
    const name = this.nameOf(home);
    throw new Error(
      `This object has moved to ${name}, but movable() now names ${this.to}. Set RAFT_MOVE_BACK = ["${name}"], and move it again.`,
    );
  }

  private nameOf({ id, binding }: Home): string {
    const name = this.nameWith(id);
    if (name !== undefined) return name;
    throw new Error(
      `This object has moved to the class that was bound as ${binding}. Bind that class again, under any name.`,
    );
  }

  private nameWith(id: string): string | undefined {
    return this.binds(this.to, id) ? this.to : Object.keys(this.env).find((name) => this.binds(name, id));
  }

  private binds(name: string, id: string): boolean {
    const namespace = this.find(name);
    return namespace !== undefined && namespaceId(namespace) === id;
  }

  private isOwn(name: string): boolean {
    return isIdOf(this.find(name), String(this.own));
  }

  private find(name: string): DurableObjectNamespace | undefined {
    const binding = real(Reflect.get(this.env, name) as unknown);
    return isNamespace(binding) ? binding : undefined;
  }
}
