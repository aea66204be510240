/**
 * Stands in for Cloudflare's jurisdictions, which workerd lacks (2027-01).
 *
 * On Cloudflare a name has another object in each jurisdiction, and that object's id has `jurisdiction` (Durable Objects
 * docs, "Data location"). Here such an object has a prefix in its name, which its id hides. An id that is parsed from a
 * text shows no jurisdiction.
 *
 * It imports nothing of the library, which keeps the methods of bindings when it loads.
 */

import { env } from "cloudflare:workers";

const known = ["eu", "us", "fedramp", "fedramp-high"];
/** The jurisdiction, and then the name or the mark of a unique id. */
const placedName = /^~raft~([\w-]+)(?:\/(.*)|#.*)$/s;

type Namespace = DurableObjectNamespace;
type ObjectClass = new (ctx: DurableObjectState, env: unknown) => object;

function unmask(id: DurableObjectId): DurableObjectId {
  const [, jurisdiction, name] = placedName.exec(id.name ?? "") ?? [];
  if (jurisdiction === undefined) return id;
  const field = (value: unknown): PropertyDescriptor => ({ value, enumerable: true, configurable: true });
  return Object.defineProperties(id, { name: field(name), jurisdiction: field(jurisdiction) });
}

function restrict(whole: Namespace, jurisdiction: string): Namespace {
  if (!known.includes(jurisdiction)) throw new TypeError(`The jurisdiction ${jurisdiction} is unknown.`);
  const idFromName = (name: string): DurableObjectId => unmask(whole.idFromName(`~raft~${jurisdiction}/${name}`));
  const get: Namespace["get"] = (id, options) => {
    if ((id.jurisdiction ?? jurisdiction) !== jurisdiction) throw new TypeError("The id has another jurisdiction.");
    const stub = whole.get(id, options);
    return Object.defineProperties(stub, { id: { value: id }, name: { value: id.name } });
  };
  const own: Partial<Namespace> = {
    idFromName,
    get,
    getByName: (name, options) => get(idFromName(name), options),
    newUniqueId: () => unmask(whole.idFromName(`~raft~${jurisdiction}#${crypto.randomUUID()}`)),
    idFromString: (text) => whole.idFromString(text),
    jurisdiction: (other) => whole.jurisdiction(other),
  };
  return Object.assign(Object.create(Object.getPrototypeOf(whole) as object) as Namespace, own);
}

const prototype = Object.values(env)
  .map((binding: unknown) => Object.getPrototypeOf(Object(binding)) as Namespace | null)
  .find((one) => one?.constructor.name === "DurableObjectNamespace");

if (prototype) {
  const newUniqueId: Namespace["newUniqueId"] = Reflect.get(prototype, "newUniqueId");
  Object.assign(prototype, {
    jurisdiction(this: Namespace, name?: string | null): Namespace {
      return typeof name === "string" ? restrict(this, name) : this;
    },
    newUniqueId(this: Namespace, options?: DurableObjectNamespaceNewUniqueIdOptions): DurableObjectId {
      const name = options?.jurisdiction;
      return typeof name === "string" ? restrict(this, name).newUniqueId() : newUniqueId.call(this);
    },
  });
}

/** Shows the objects of this class their own name and jurisdiction. */
export function placed(Class: ObjectClass | undefined): ObjectClass | undefined {
  if (Class === undefined) return Class;
  return new Proxy(Class, {
    construct(_, [ctx, bindings]: ConstructorParameters<ObjectClass>) {
      unmask(ctx.id);
      return new Class(ctx, bindings);
    },
  });
}
