/**
 * Declares the modes of each command, and the options that each mode uses.
 *
 * A mode is one way to use a command, such as `restore` of a file or `restore` from the bucket. Each command needs an
 * entry.
 */

import { formatOf } from "./files/read-file.ts";

/** A command line as the user wrote it. */
export interface Given {
  readonly operands: readonly string[];
  /** The value of each option by its long flag. Empty for an option without a value. */
  readonly options: ReadonlyMap<string, string>;
}

export interface Mode {
  /** Follows the name of the command in messages, such as "with a file". */
  readonly name?: string;
  /** The first mode whose condition holds is chosen. The last one has no condition. */
  readonly when?: (given: Given) => boolean;
  /**
   * The options that have an effect in this mode. Any other option is refused. If a command has only this mode,
   * list only global options, because `modesOf` in `check-options.ts` adds the command's own.
   */
  readonly uses: readonly string[];
  /** Whether the mode changes nothing. Unused options, and those that exclude each other, then only get a warning. */
  readonly onlyReads?: boolean;
  /** Sets of options that exclude each other. */
  readonly oneOf?: readonly (readonly string[])[];
  /** The most arguments that this mode uses. It is set only if the command accepts more. */
  readonly maxOperands?: number;
  /** The advice that follows the message about an unused option, by its flag. `*` stands for any other option. */
  readonly hints?: Readonly<Record<string, string>>;
}

/** This value of `--write-out` is treated as a separate option, because only some commands print a table. */
export const table = "--write-out=table";

const tls = ["--cacert", "--cert", "--cert-key"];
/** The options of a command that calls durable-raft's routes for the whole deployment. */
const deployment = ["--url", "--token", "--timeout", "--json", ...tls];
/** The options of a command that calls routes of one group, which etcd does not have. */
const group = [...deployment, "--group"];
/** The options of a command that works with both durable-raft and etcd. */
const store = [...group, "--etcd", "--user"];
const notation = ["--hex", "--base64"];
const keys = [...store, ...notation];

const span = ["--prefix", "--from-key", "--all"];
const state = ["--revision", "--stale"];
const order = ["--limit", "--reverse", "--sort-by"];
const taken = ["--overwrite", "--keep-existing"];
const renaming = [...group, ...notation];
const hold = ["--ttl", "--wait", "--etcd-only"];
const rightsHints = { "--group": "--groups names the groups of a token." };
const groupHints = { "--group": "Name the group as the argument." };
const eachGroup = [...group, "--all-groups", "--dry-run"];
const whichGroups = ["--group", "--all-groups"];
const whichWork = ["--id", "--target", "--all"];
const objectRestore = ["--time", "--effects", "--yes"];
const anyRestore = ["--keep-existing", "--lease-ttl", "--accept-loss", "--dry-run", "--continue", "--yes"];
const restore = [...group, ...anyRestore, "--into", "--prefix", "--revive-tokens"];
const fromBucket = [
  ...restore,
  "--time",
  "--revision",
  "--only",
  "--former",
  "--partitions",
  "--tenant",
  "--into-tenant",
];
const ofBucket = [
  ["--time", "--revision"],
  ["--dry-run", "--continue"],
];
const importing = [
  ...keys,
  "--format",
  "--prefix",
  "--dry-run",
  "--encoding",
  "--duplicates",
  "--keep-existing",
  "--lease-ttl",
  "--accept-loss",
  "--yes",
];
const columns = ["--key", "--value", "--rows", "--skip-without-key"];
const cells = [...columns, "--separator", "--key-blanks", "--quotes", "--repeated-header"];
const privateKeys = ["--with-private", "--skip-private"];
const exporting = [...store, "--format", "--prefix", ...privateKeys, "--revision", "--partitions"];

function callModes(): readonly Mode[] {
  const forms = [
    { name: "with --command", flag: "--command", uses: ["--command", "--frees", "--key", ...notation], maxOperands: 0 },
    { name: "with --query", flag: "--query", uses: ["--query", ...notation], maxOperands: 0 },
    { name: "with a method", flag: undefined, uses: ["--key"] },
  ];
  return forms.flatMap(({ flag, uses, ...mode }): Mode[] => {
    const isForm = (given: Given): boolean => flag === undefined || given.options.has(flag);
    return [
      {
        ...mode,
        name: `${mode.name} and --class`,
        when: (given) => isForm(given) && given.options.has("--class"),
        uses: [...deployment, ...uses, "--class", "--after"],
      },
      { ...mode, ...(flag !== undefined && { when: isForm }), uses: [...group, ...uses, "--create"] },
    ];
  });
}

const has =
  (...flags: readonly string[]) =>
  ({ options }: Given): boolean =>
    flags.some((flag) => options.has(flag));
const hasOperands =
  (count: number) =>
  ({ operands }: Given): boolean =>
    operands.length >= count;
const isFormat =
  (...formats: readonly string[]) =>
  ({ operands: [path = ""], options }: Given): boolean =>
    formats.includes(options.get("--format") ?? formatOf(path) ?? "");
const reading = (...all: readonly Mode[]): Mode[] => all.map((mode) => ({ ...mode, onlyReads: true }));
const isTable = isFormat("csv", "tsv");
const isOneKey = (given: Given): boolean => given.operands.length === 1 && !has(...span)(given);

/** The two modes of a command for one replicated object, which is selected either by its name or by `--group`. */
function objectModes(own: readonly string[], oneOf: Mode["oneOf"] = []): Mode[] {
  return [
    {
      name: "with a name",
      when: hasOperands(2),
      uses: [...deployment, ...own],
      oneOf,
    },
    { uses: [...group, ...own], oneOf },
  ];
}

/** The two modes of a command of `work`, whose object is selected either by operands or by `--group`. */
function workModes(own: readonly string[], oneOf: Mode["oneOf"] = []): Mode[] {
  return [
    { name: "with a class", when: hasOperands(1), uses: [...deployment, ...own], oneOf },
    { uses: [...group, ...own], oneOf },
  ];
}

/**
 * The modes of one format, with and without `--dry-run`. `--hex` and `--base64` affect only the preview of a dry run.
 */
function importModes(name: string, when: (given: Given) => boolean, own: readonly string[]): Mode[] {
  const uses = [...importing, ...own];
  const oneOf = ["--value", "--nulls", "--columns"].map((flag) => ["--rows", flag]);
  return [
    { name, when: (given) => when(given) && has("--dry-run")(given), uses: [...uses, table], oneOf },
    { name, when, uses: uses.filter((flag) => !notation.includes(flag)), oneOf },
  ];
}

export const modes: Readonly<Record<string, readonly Mode[]>> = {
  version: reading({ uses: [] }),

  get: reading(
    {
      name: "--count-only",
      when: has("--count-only"),
      uses: [...keys, ...span, ...state, "--count-only"],
      oneOf: [span],
    },
    {
      name: "of one key",
      when: isOneKey,
      uses: [...keys, ...state, "--keys-only", "--print-value-only"],
      oneOf: [
        ["--keys-only", "--print-value-only"],
        ["--json", "--print-value-only"],
      ],
      hints: Object.fromEntries(order.map((flag) => [flag, "--prefix reads all keys that begin with it."])),
    },
    {
      uses: [...keys, ...span, ...state, ...order, "--keys-only", "--print-value-only"],
      oneOf: [span, ["--keys-only", "--print-value-only"], ["--json", "--print-value-only"]],
    },
  ),
  list: reading(
    { name: "--long", when: has("--long"), uses: [...keys, ...state, ...order, "--long", "--values", table] },
    { uses: [...keys, ...state, ...order, "--values"] },
  ),
  ttl: reading({ uses: keys }),
  put: [
    {
      uses: keys,
      oneOf: [
        ["--ttl", "--lease", "--keep-lease"],
        ["--if-revision", "--if-absent", "--if-present"],
      ],
    },
  ],
  incr: [{ uses: keys }],
  take: [{ uses: keys }],
  del: [
    { name: "of a range", when: hasOperands(2), uses: [...keys, "--range", "--previous", "--yes"] },
    { name: "without an end", uses: [...keys, ...span, "--previous", "--yes"], oneOf: [span] },
  ],
  cp: [{ uses: renaming, oneOf: [taken] }],
  mv: [{ uses: renaming, oneOf: [taken] }],
  txn: [{ uses: keys }],
  watch: reading({ uses: keys, oneOf: [span] }),
  log: reading({ uses: [...keys, table] }),
  revert: [{ uses: keys }],

  import: [
    ...importModes("of an .env file", isFormat("env"), ["--comments", "--escapes"]),
    ...importModes("of JSON", isFormat("json", "ndjson"), [...columns, "--nulls"]),
    ...importModes("of YAML", isFormat("yaml"), [...columns, "--nulls", "--flatten"]),
    ...importModes("of TOML", isFormat("toml"), ["--flatten"]),
    ...importModes("of properties", isFormat("properties"), []),
    ...importModes("of an object", isFormat("object"), ["--nulls"]),
    ...importModes("of a table without a header", (given) => isTable(given) && has("--no-header")(given), [
      ...cells,
      "--no-header",
      "--columns",
    ]),
    ...importModes("of a table", isTable, cells),
    { name: "without --format", uses: importing, hints: { "*": "The format cannot be inferred from the file name." } },
  ],
  export: [
    {
      name: "of CSV to standard output",
      when: (given) => isFormat("csv")(given) && (given.operands[0] ?? "-") === "-",
      uses: exporting.filter((flag) => flag !== "--json"),
      onlyReads: true,
      oneOf: [privateKeys],
    },
    { name: "to a file", when: hasOperands(1), uses: [...exporting, "--allow-empty", "--yes"], oneOf: [privateKeys] },
    { uses: exporting, onlyReads: true, oneOf: [privateKeys] },
  ],
  "accept-empty": [{ uses: group, oneOf: [whichGroups] }],
  backup: [
    {
      name: "--list",
      when: has("--list"),
      uses: [...group, "--list", "--former", "--partitions", table],
      onlyReads: true,
      maxOperands: 0,
    },
    {
      name: "to a file",
      when: hasOperands(1),
      uses: [...group, "--prefix", "--revision", "--allow-empty", "--partitions", "--yes"],
    },
    {
      name: "to the bucket",
      uses: [...group, "--partitions", "--all-groups"],
      oneOf: [whichGroups, ["--partitions", "--all-groups"]],
      hints: { "--prefix": "Name a file.", "--revision": "Name a file." },
    },
  ],
  restore: [
    {
      name: "--abandon",
      when: has("--abandon"),
      uses: [...group, "--abandon", "--into"],
      maxOperands: 0,
    },
    {
      name: "of a file",
      when: hasOperands(1),
      uses: [...restore, "--format", "--skip-large", "--partitions"],
      oneOf: [["--dry-run", "--continue"]],
      hints: { "--time": "A file has one state.", "--revision": "A file has one state." },
    },
    {
      name: "--all-groups",
      when: has("--all-groups"),
      uses: [...deployment, ...anyRestore, "--all-groups", "--time", "--effects"],
      oneOf: [["--dry-run", "--continue"]],
    },
    {
      name: "with --exact",
      when: has("--exact"),
      uses: [...fromBucket, "--exact", "--allow-empty"],
      oneOf: [...ofBucket, ["--exact", "--keep-existing"], ["--dry-run", "--yes"]],
    },
    { name: "from the bucket", uses: fromBucket, oneOf: ofBucket },
  ],
  "sync-kv": [{ uses: group, oneOf: [taken] }],

  "lease grant": [{ uses: store }],
  "lease revoke": [{ uses: store }],
  "lease keep-alive": [{ uses: store }],
  "lease timetolive": reading(
    { when: has("--keys"), uses: [...keys, "--keys"] },
    { name: "without --keys", uses: store },
  ),
  "lease list": reading({ uses: store }),
  lock: [
    {
      name: "with a command",
      when: hasOperands(2),
      uses: [...store, ...hold, "--conflict-exit-code", "--leave-background"],
    },
    { name: "without a command", uses: [...store, ...hold] },
  ],
  elect: [
    { name: "--listen", when: has("--listen"), uses: [...store, "--listen"], onlyReads: true, maxOperands: 1 },
    { uses: [...store, ...hold] },
  ],

  status: reading(
    { name: "--all", when: has("--all"), uses: [...deployment, "--all", table] },
    {
      when: (given) => process.stdout.isTTY && !has("--once", "--json")(given),
      uses: [...store, "--interval", "--partitions", table],
    },
    {
      name: "that prints once",
      uses: [...store, "--once", "--partitions", table],
      hints: { "--interval": "It is live on a terminal." },
    },
  ),
  "endpoint health": reading({ uses: [...store, table] }),
  "endpoint status": reading({ uses: [...store, table] }),
  top: reading({ uses: [...group, table] }),
  tables: reading({ uses: [...group, table] }),
  call: callModes(),
  rows: reading({ uses: [...group, table] }),
  "work list": reading(...workModes(["--failing", "--target", "--id", "--details", "--limit", "--after", table])),
  "work retry": workModes(whichWork, [whichWork]),
  "work cancel": workModes([...whichWork, "--pending", "--yes"], [whichWork, ["--id", "--pending"]]),
  // These only read, but a dump of another source than the one meant must not be taken for it.
  dump: [
    { name: "with a file", when: hasOperands(1), uses: [] },
    {
      uses: [...group.filter((flag) => flag !== "--json"), "--backup", "--time", "--node"],
      oneOf: [["--backup", "--time", "--node"]],
    },
  ],
  report: reading({ uses: group }),
  cost: reading(
    { name: "--all", when: has("--all"), uses: [...deployment, "--all", table] },
    { uses: [...group, table] },
  ),
  "members list": reading({ uses: [...store, table] }),
  "members add": [{ uses: [...group, table] }],
  "members remove": [{ uses: [...group, table] }],
  "members promote": [{ uses: [...group, table] }],
  "members demote": [{ uses: [...group, table] }],
  "members replace": [{ uses: group, oneOf: [whichGroups] }],
  "members leave": [{ uses: group, oneOf: [whichGroups] }],
  recover: [
    { name: "--dry-run", when: has("--dry-run"), uses: [...eachGroup, "--add"], oneOf: [whichGroups] },
    { uses: [...eachGroup, "--add", "--force", "--yes"], oneOf: [whichGroups] },
  ],
  skip: [{ uses: group }],
  settle: [{ uses: group }],
  transfer: [{ uses: store }],
  compaction: [{ uses: store }],
  "group list": reading({ uses: [...deployment, table] }),
  "group show": reading({ uses: [...deployment, table], hints: groupHints }),
  "group put": [{ uses: [...deployment, table], hints: groupHints }],
  "group delete": [{ uses: deployment, oneOf: [["--epoch", "--partitions"]], hints: groupHints }],
  "token show": reading({ uses: [...deployment, table] }),
  "token usage": reading({ uses: [...group, table] }),
  "token list": reading({ uses: [...deployment, table] }),
  "token create": [{ uses: group, oneOf: [["--group", "--groups"]] }],
  "token update": [{ uses: [...deployment, table], oneOf: [["--prefix", "--all-keys"]], hints: rightsHints }],
  "token rotate": [{ uses: deployment }],
  "token revoke": [{ uses: deployment, hints: { "--group": "A token is revoked in all groups at once." } }],
  "objects list": reading(
    { when: hasOperands(1), uses: [...deployment, "--prefix", "--limit", "--after", table] },
    { name: "without a class", uses: [...deployment, table] },
  ),
  "objects show": objectModes([table]),
  "objects backup": objectModes([]),
  "objects accept-empty": [
    { name: "with --all", when: has("--all"), uses: [...deployment, "--all", "--yes"], maxOperands: 1 },
    ...objectModes(["--yes"]),
  ],
  "objects restore": [
    {
      name: "with --all",
      when: has("--all"),
      uses: [...deployment, ...objectRestore, "--all", "--prefix"],
      maxOperands: 1,
    },
    { name: "of several objects", when: hasOperands(3), uses: [...deployment, ...objectRestore] },
    ...objectModes([...objectRestore, "--backup"], [["--backup", "--time"]]),
  ],
  bench: [{ uses: [...store, table] }],
  check: [{ uses: ["--url", "--token", "--json", ...tls] }],

  init: [
    {
      name: "--replicated",
      when: has("--replicated"),
      uses: ["--replicated", "--regions", "--jurisdiction", "--free", "--from", "--yes"],
      oneOf: [["--regions", "--jurisdiction"]],
    },
    { uses: ["--regions", "--jurisdiction", "--free", "--from", "--yes"], oneOf: [["--regions", "--jurisdiction"]] },
  ],
  add: [{ uses: [], oneOf: [["--regions", "--jurisdiction"]] }],
  dev: [{ uses: ["--token"] }],
  "grpc-proxy": [
    {
      uses: [...tls, "--url", "--token", "--group", "--json"],
      hints: { "--user": "Clients of the proxy send their own users." },
    },
  ],
  login: [
    { name: "with an address", when: hasOperands(1), uses: store.filter((flag) => flag !== "--url") },
    { uses: store },
  ],
  logout: [{ name: "with an address", when: hasOperands(1), uses: ["--json"] }, { uses: ["--url", "--json"] }],
  "guard-work": [{ uses: [] }],
  completion: reading({ uses: [] }),
  complete: reading({ uses: [] }),
};
