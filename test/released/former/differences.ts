/** The tests and programs of earlier releases that fail on today's code, each with its reason. */

import type { Difference, Differences } from "./account.ts";

const changedIn060: readonly Difference[] = [
  {
    failure: /^test\/config\/with-store\S+ > (?:a Worker that is named after its mode|no binding of a preview)/,
    conflict:
      "`env.RAFT_NODE` is a namespace in 0.5.0 and a name since. The platform fills `env`, and a namespace there must name a Worker, whose data each copy would share",
    step: "`env.RAFT_NODE` is a name instead of a namespace",
  },
  {
    failure:
      /^test\/(?:api\/watch\/initial\S+ > a response for an EventSource (?:resumes|starts over|shows no replaced)|e2e\/tickets\S+ > .* resumes after a deploy: .*false to be true)/,
    corrects: {
      input: "a browser sends `watchResponse` an edited `Last-Event-ID`",
      gave: "the names of keys that had been deleted",
      wrongBecause: "a visitor may see only the current entries",
    },
    step: "`watchResponse` sends no event ids",
  },
  {
    failure:
      /^test\/e2e\/(?:held-sockets\S+ > .* can't be sent .*'failed', 'failed'|turns\S+ > .* to include 'more than 1500000 bytes')/,
    unpromised: "that a limit stays as low: a call that writes nothing can return 32 MiB",
  },
  {
    failure: /^test\/e2e\/network\S+ > .*expected (?:undefined|\{ terms: \d+ \}) to match object \{ too_deep/,
    unpromised: "the internal constant controlPath, at which the test's own Worker serves its counts",
  },
  {
    failure: /^test\/api\/open-streams\S+ .* The property "enter" is not defined/,
    unpromised: "a method of the internal class WaitQueue",
  },
];

const changedIn070: readonly Difference[] = [
  ...[
    /^test\/api\/(?:slow\/)?txn\S+ > a transaction is refused as \{"then":\[\{"put":\{"key":"a","value":"x{100}/,
    /^test\/(?:binding|client)\/.*'too_large: (?:A value|`value`) must be at most/,
    /^test\/e2e\/binding\S+ > the binding put throws for what makes no sense, and changes nothing \(16\)/,
  ].map((failure) => ({
    failure,
    corrects: {
      input: "a put of more than 1 MiB in a transaction, or through the binding",
      gave: "`invalid_body`",
      wrongBecause: "the manual names `too_large`, so a program that followed it missed the refusal",
    },
    step: "A value above 1 MiB gets `too_large` instead of `invalid_body`",
  })),
  {
    failure: /expected 'text\/event-stream; charset=utf-8' to be 'text\/event-stream'/,
    conflict: "a response has one `Content-Type`, and no request shows which of the two its sender compares it with",
    step: "have the type `text/event-stream; charset=utf-8`",
  },
  {
    failure: /collection-update\S+ > .*an element that is added twice is new the second time/,
    corrects: {
      input: "an update returns `[item, item]`, and the stored item has a field that the schema hides",
      gave: "a second element without that field",
      wrongBecause: "the same change of the stored JSON keeps it in both",
    },
    step: "and so does an element that is added twice",
  },
  {
    failure:
      /^test\/backup\/\S+ > .*(?:stay at a restore with|rise only after a whole export of|with its idle group after a raise)/,
    corrects: {
      input: "a tenant is restored into a group that is in use, and has lower revisions than the source",
      gave: "the target's next revisions",
      wrongBecause: "the tenant's fencing tokens fell, and an old ETag could match",
    },
    step: "A restore raises the revisions of a target in use before it writes",
  },
  {
    failure: /^types\/(?:exports\/\S+ > a spy on \w+\.put|programs\.ts > export const (?:double|spy)\b).*'Blob'/,
    conflict: "the value that a double of `put` infers either can be a `Blob`, as since 0.7.0, or can't",
    step: "a test double or spy of `put` must also accept a `Blob`",
  },
  {
    failure: /^types\/exports\/client\.ts > a spy on RaftClient\.collection: Target allows only 2/,
    unpromised: "that no optional parameter is added",
  },
  {
    failure: /^types\/exports\/client\.ts > .* watchResponse: Type '(?:number'|Collection<any, any, any>')/,
    unpromised: "that no type parameter with a default is added",
  },
  {
    failure: /^types\/exports\/.*: Index signature .* is missing in type 'GroupMarks'/,
    unpromised: "that a status gains no marks",
  },
  {
    failure: /^test\/replicated\/machine\/class-machine\S+ > each command of a batch .* DataView constructor/,
    unpromised: "that the internal function decodeResult has one parameter. The test passes it to `map`",
  },
  {
    failure: /^test\/api\/(?:slow\/)?(?:lost-answers|walk)\S+ .*abandonRestores/,
    unpromised: "that no route is added",
  },
  {
    failure: /^test\/cli\/\S*file-restore\S+ > .* "With --pre"\.\.\. is not valid JSON/,
    unpromised: "that no warning goes to standard error, which this test joins with the output",
  },
  {
    failure: /^test\/cli\/modes\S+ > restore --into a --yes runs with a warning/,
    unpromised: "the warning that a restore from the bucket does not use `--yes`",
  },
  {
    failure:
      /^test\/e2e\/kv-namespace\S+ > a value that is too long for a command is refused in the words of Workers KV/,
    unpromised: "the end of a message: a link to the recipe for large files now follows the sentence of Workers KV",
  },
  {
    failure: /^test\/e2e\/mount\S+ > the console works below the path: locator\.waitFor/,
    unpromised: "the console's tile of the cost, whose place the group has taken",
  },
];

const changedIn080: readonly Difference[] = [
  {
    failure:
      /^test\/client\/collections\/collection-law\S+ > an update that (?:replaces a field by a copy|copies an object with one field over)/,
    corrects: {
      input:
        "an update sets `bill` to `{ street: ship.street, city: ship.city }`, which reads exactly what `{ ...ship }` reads",
      gave: "a `bill` without its hidden `vatId`, and with the hidden `doorCode` of `ship`",
      wrongBecause: "it lost stored data, and copied data that the function never saw",
    },
    step: "A named field now keeps its own hidden data",
  },
  {
    failure:
      /^test\/backup\/\S+ > .*(?:continue above the source at a restore with|raises the revisions of its target|similar group after a raise|rise only after a whole export|no write that comes just before it)/,
    corrects: {
      input:
        "after a move, a client reads or resumes a watch at a revision of the source, which the target has issued too",
      gave: "no keys, or the changes without a deletion",
      wrongBecause: "the keys existed at that revision, and a watch misses no change",
    },
    step: "always raises the target to a revision with 16 digits",
  },
  ...[
    /^test\/e2e\/twins-callers\S+ > the refusal names .*: (?:a stream|a method of a returned target):/,
    /^test\/e2e\/held-sockets\S+ > .* can't be sent .*expected \[ 'failed', \{\} \]/,
  ].map((failure) => ({ failure, unpromised: "that a wrapped class keeps refusing functions, targets and streams" })),
  ...[
    /^test\/e2e\/lab\S+ > .* plays each story forwards .*expected 'This is a server/,
    /^test\/e2e\/lab\S+ > .* replays a run from its address.* to match \/Write w1 committed at index 3/,
    /^test\/e2e\/start\S+ > .* prints the address of the laboratory.*locator\.waitFor: Timeout/,
  ].map((failure) => ({
    failure,
    unpromised: "the laboratory's sentences, and that it opens with logs instead of a lesson",
  })),
  {
    failure: /^test\/cli\/partition-backups\S+ > after an interrupted restore in a new deployment/,
    unpromised: "that the bucket has the record of a restore. The group has it, and the test's fake group drops it",
  },
  {
    failure: /^test\/start\S+ > a Worker that uses only the binding.* to deeply equal \[ 'src\/etcd'/,
    unpromised: "the paths of the bundled modules. Here node_modules is a link, so those of `jose` begin elsewhere",
  },
  {
    failure: /^test\/client\/reference\S+ > the tables of each type/,
    unpromised: "that no type gains a member",
  },
  {
    failure:
      /^test\/client\/collections\/collection-law\S+ > .* that the schema filters warns, .* expected \[ …\(2\) \]/,
    unpromised: "that an update logs no further warning",
  },
  {
    failure: /^test\/client\/collections\/collection-law\S+ > .* for renumbered ids, unless it warns/,
    unpromised: "the warning for a reused `id`. The hidden data stays with the `id`, as the manual of 0.7.0 says",
  },
  ...[
    /^test\/e2e\/large-files\S+ > each refusal of a large value names the page/,
    /^test\/cli\/restore\/file-restore\S+ > nothing is written for large values: .*said: StringMatching/,
    /^test\/cli\/workers-kv\/sync\S+ > the refusal of a large value names the recipe/,
  ].map((failure) => ({ failure, unpromised: "the path of the manual's page that a message names" })),
  ...[
    /^types\/exports\/config\.ts > .*: Type '"0\.8"' is not assignable/,
    /^test\/world\/object-backups\S+ > a Worker with only classes can raise .* to match \/The Worker reads the format 0\.5/,
  ].map((failure) => ({ failure, unpromised: "that no format is added" })),
  {
    failure: /^types\/exports\/\S+ > a reader of KeyValueMachine\.tables: Source has \d+ element/,
    unpromised: "the number of the store's tables",
  },
];

const changedIn090: readonly Difference[] = [
  {
    failure: /search-tables\S+ > searches find the same rows .*content_rowid=\.\.\. requires/,
    unpromised:
      "that the runtime accepts `content_rowid` without `content`. The newest one refuses it in the test's plain object",
  },
  {
    failure:
      /^test\/cli\/modes\S+ > .* reports each option that its mode does not declare: .* expected '--\S+ accepted'/,
    unpromised: "that the internal table `modes` repeats the options of a command with one mode",
  },
  {
    failure: /^test\/start\S+ > a Worker that uses only the binding .*…\(1\) \] to deeply equal .*…\(2\)/,
    unpromised: "the path of jose among a bundle's inputs, which differs here because `node_modules` is a link",
  },
  {
    failure: /^test\/\S+\/(?:later-turns|object-backups)\S+ > .*There is no method #(?:import|residence)/,
    unpromised: "that a stub runs the library's internal commands, with which these tests set up a move",
  },
  {
    failure: /partition-backups\S+ > after an interrupted restore .* a backup warns, .*--time 20/,
    corrects: {
      input: "a backup or a restore while a restore into the group is unfinished",
      gave: "the advice to restore the whole group with `--time`, and then the first state for a plain repetition",
      wrongBecause: "after a tenant's restore, that command rolled back the other tenants",
    },
    step: "check the keys of the other tenants",
  },
  {
    failure: /partition-backups\S+ > after an interrupted restore .* does not change what a plain restore takes/,
    corrects: {
      input: "a restore without a state, after an interrupted one and a later backup",
      gave: "the state of the interrupted restore",
      wrongBecause: "the same request can mean the latest backup, whose writes it then undid and reported as verified",
    },
    step: "repeating it without a state gets `not_confirmed`",
  },
  {
    failure: /^test\/api\/open-streams\S+ > a watch counts as long as its request runs/,
    corrects: {
      input: "a watch whose response is not read for two minutes",
      gave: "a stream that stayed open for good",
      wrongBecause: "a reader that had left unnoticed kept its group active and billed",
    },
    step: "A stream whose reader takes nothing for two minutes now ends",
  },
];

export const differences: Differences = {
  "9f29c3bf": changedIn060,
  e4259999: changedIn070,
  bcd86d5d: changedIn080,
  "12ab63c8": changedIn090,
};
