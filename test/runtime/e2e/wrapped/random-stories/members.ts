/** Draws uses of the platform's members, by the names that its types give them. */

import type { Random } from "../../../../simulation/core/random.ts";

export interface Use {
  readonly kind: "use";
  /** Such as `DurableObjectStorage.list`. */
  readonly member: string;
  readonly args: readonly unknown[];
  /** The names of the options among the arguments, such as `DurableObjectListOptions.reverse`. */
  readonly options: readonly string[];
}

type Draw<Value = unknown> = (random: Random) => Value;
type Signature = readonly [args: Draw<unknown[]>, optionsType?: string];

/** An alarm that never runs has the same time in both twins. */
export const distantMs = Date.UTC(2100, 0);

const none: Draw<[]> = () => [];
const flag: Draw = (random) => random.chance(0.7);
const small: Draw<number> = (random) => 1 + random.below(3);
const key: Draw<string> = (random) => random.pick(["a1", "a2", "b1", "b2"]);
const value: Draw<number> = (random) => random.below(1000);
const keys: Draw<unknown[]> = (random) => [random.pick([key(random), [key(random), key(random)]])];
const entries: Draw<unknown[]> = (random) =>
  random.pick([[key(random), value(random)], [{ [key(random)]: value(random), [key(random)]: value(random) }]]);
const time: Draw<unknown[]> = (random) => [random.pick([distantMs + value(random), { dateMs: distantMs }])];
const statement: Draw<unknown[]> = (random) =>
  random.pick([
    ["INSERT OR REPLACE INTO teams VALUES (?)", small(random)],
    ["INSERT INTO players SELECT id FROM teams RETURNING team"],
    ["INSERT INTO players VALUES (?)", small(random)],
    ["UPDATE OR IGNORE teams SET id = ? WHERE id = ?", small(random), small(random)],
    ["DELETE FROM teams WHERE id = ?", small(random)],
  ]);

/** No range is empty by its bounds, because workerd returns such a list early, even from a transaction that has ended. */
const range = {
  start: () => "a2",
  startAfter: () => "a1",
  end: () => "b2",
  prefix: () => "a",
  reverse: flag,
  limit: small,
};
const optionTypes: Readonly<Record<string, Readonly<Record<string, Draw>>>> = {
  DurableObjectGetOptions: { allowConcurrency: flag, noCache: flag },
  DurableObjectListOptions: { ...range, allowConcurrency: flag, noCache: flag },
  DurableObjectPutOptions: { allowConcurrency: flag, allowUnconfirmed: flag, noCache: flag },
  DurableObjectGetAlarmOptions: { allowConcurrency: flag },
  DurableObjectSetAlarmOptions: { allowConcurrency: flag, allowUnconfirmed: flag },
  SyncKvListOptions: range,
};

const ofTransactions: Readonly<Record<string, Signature>> = {
  get: [keys, "DurableObjectGetOptions"],
  list: [none, "DurableObjectListOptions"],
  put: [entries, "DurableObjectPutOptions"],
  delete: [keys, "DurableObjectPutOptions"],
  getAlarm: [none, "DurableObjectGetAlarmOptions"],
  setAlarm: [time, "DurableObjectSetAlarmOptions"],
  deleteAlarm: [none, "DurableObjectSetAlarmOptions"],
};
const withoutArguments = (names: string): Record<string, Signature> =>
  Object.fromEntries(names.split(" ").map((name) => [name, [none]]));

/** The members that code can use at any point. The others are parts of a race, or steps of a story. */
const owners = {
  DurableObjectTransaction: ofTransactions,
  DurableObjectStorage: { ...ofTransactions, ...withoutArguments("sql kv") },
  SyncKvStorage: {
    get: [(random) => [key(random)]],
    list: [none, "SyncKvListOptions"],
    put: [(random) => [key(random), random.pick([value(random), null])]],
    delete: [(random) => [key(random)]],
  },
  SqlStorage: { exec: [statement], ...withoutArguments("databaseSize Cursor Statement") },
  SqlStorageCursor: withoutArguments(
    "next toArray one raw close columnNames rowsRead rowsWritten [Symbol.iterator] [Symbol.dispose]",
  ),
  DurableObjectState: withoutArguments("id props exports storage getWebSocketAutoResponse"),
} satisfies Record<string, Readonly<Record<string, Signature>>>;

export type Owner = keyof typeof owners;

/** All names that `drawUse` can return. */
export const usableMembers = Object.entries({ ...owners, ...optionTypes }).flatMap(([type, members]) =>
  Object.keys(members).map((name) => `${type}.${name}`),
);

export function use(member: string, ...args: unknown[]): Use {
  return { kind: "use", member, args, options: [] };
}

export function drawUse(random: Random, owner: Owner): Use {
  const [name, [drawArgs, type]] = random.pick(Object.entries<Signature>(owners[owner]));
  const plain = use(`${owner}.${name}`, ...drawArgs(random));
  if (type === undefined || random.chance(0.3)) return plain;
  const excluded = random.pick(["start", "startAfter"]);
  const chosen = Object.entries(optionTypes[type] ?? {}).filter(
    ([option]) => option !== excluded && random.chance(0.4),
  );
  const options = Object.fromEntries(chosen.map(([option, draw]) => [option, draw(random)]));
  return { ...plain, args: [...plain.args, options], options: chosen.map(([option]) => `${type}.${option}`) };
}

export function drawStatement(random: Random): Use {
  return use("SqlStorage.exec", ...statement(random));
}
