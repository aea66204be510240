/** The tests of earlier releases that fail on today's code, each with its reason. */

import type { Difference } from "./account.ts";

export const differences: readonly Difference[] = [
  // Since 0.6.0.
  {
    failure: /^test\/config\/with-store\S+ > (?:a Worker that is named after its mode|no binding of a preview)/,
    step: "`env.RAFT_NODE` is a name instead of a namespace",
  },
  {
    failure: /^test\/api\/watch\/initial\S+ > a response for an EventSource (?:resumes|starts over|shows no replaced)/,
    step: "`watchResponse` sends no event ids",
  },
  {
    failure: /^test\/e2e\/tickets\S+ > .* resumes after a deploy: .*false to be true/,
    step: "`watchResponse` sends no event ids",
  },
  {
    failure:
      /^test\/e2e\/(?:held-sockets\S+ > .* can't be sent .*'failed', 'failed'|turns\S+ > .* to include 'more than 1500000 bytes')/,
    step: "that writes nothing can return 32 MiB",
  },
  {
    failure: /^test\/e2e\/network\S+ > .*expected (?:undefined|\{ terms: \d+ \}) to match object \{ too_deep/,
    unpromised: "the internal constant controlPath, at which the test's own Worker serves its counts",
  },
  {
    failure: /^test\/start\S+ > a Worker that uses only the binding.* to deeply equal \[ 'src\/etcd'/,
    unpromised: "the folders of the source",
  },
  {
    failure: /^test\/api\/open-streams\S+ .* The property "enter" is not defined/,
    unpromised: "a method of the internal class WaitQueue",
  },

  // Since 0.7.0.
  ...[
    /^test\/e2e\/lab\S+ > .* plays each story forwards .*expected 'This is a server/,
    /^test\/e2e\/lab\S+ > .* replays a run from its address.* to match \/Write w1 committed at index 3/,
    /^test\/e2e\/start\S+ > .* prints the address of the laboratory.*locator\.waitFor: Timeout/,
  ].map((failure) => ({
    failure,
    unpromised: "the laboratory's sentences, and that it opens with logs instead of a lesson",
  })),
  ...[
    /^test\/api\/(?:slow\/)?txn\S+ > a transaction is refused as \{"then":\[\{"put":\{"key":"a","value":"x{100}/,
    /^test\/(?:binding|client)\/.*'too_large: (?:A value|`value`) must be at most/,
    /^test\/e2e\/binding\S+ > the binding put throws for what makes no sense, and changes nothing \(16\)/,
  ].map((failure) => ({ failure, step: "A value above 1 MiB gets `too_large` instead of `invalid_body`" })),
  {
    failure: /expected 'text\/event-stream; charset=utf-8' to be 'text\/event-stream'/,
    step: "have the type `text/event-stream; charset=utf-8`",
  },
  {
    failure: /collection-update\S+ > .*an element that is added twice is new the second time/,
    step: "and so does an element that is added twice",
  },
  {
    failure:
      /^test\/backup\/\S+ > .*(?:stay at a restore with|rise only after a whole export of|with its idle group after a raise)/,
    step: "A restore raises the revisions of a target in use before it writes",
  },
  {
    failure: /^test\/e2e\/testing\S+ > an application keeps its paths below .* to be 'own '/,
    step: "Test routes below `/live/store/v1/`",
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
    step: "`raftctl restore --yes` asks nothing",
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

  // Since 0.8.0.
  {
    failure: /^test\/e2e\/twins-callers\S+ > the refusal names .*: (?:a stream|a method of a returned target):/,
    step: "only when all your Workers run 0.8.0",
  },
  {
    failure: /^test\/e2e\/held-sockets\S+ > .* can't be sent .*expected \[ 'failed', \{\} \]/,
    step: "Pass functions and `RpcTarget`s in calls of a wrapped class",
  },
  {
    failure: /^test\/cli\/partition-backups\S+ > after an interrupted restore in a new deployment/,
    unpromised: "that the bucket has the record of a restore. The group has it, and the test's fake group drops it",
  },
  {
    failure: /^test\/client\/reference\S+ > the tables of each type/,
    unpromised: "that no type gains a member",
  },
  {
    failure:
      /^test\/client\/collections\/collection-law\S+ > .*(?:equals the change of the stored JSON for|keeps the hidden data without a warning|that the schema filters warns)/,
    step: "and warns more often if elements have no `id`",
  },
  {
    failure:
      /^test\/client\/collections\/collection-law\S+ > an update that (?:replaces a field by a copy|copies an object with one field over)/,
    step: "A named field now keeps its own hidden data",
  },
  {
    failure:
      /^test\/backup\/\S+ > .*(?:continue above the source at a restore with|raises the revisions of its target|similar group after a raise|rise only after a whole export|no write that comes just before it)/,
    step: "always raises the target to a revision with 16 digits",
  },
  ...[
    /^test\/e2e\/large-files\S+ > each refusal of a large value names the page/,
    /^test\/cli\/restore\/file-restore\S+ > nothing is written for large values: .*said: StringMatching/,
    /^test\/cli\/workers-kv\/sync\S+ > the refusal of a large value names the recipe/,
  ].map((failure) => ({ failure, unpromised: "the path of the manual's page that a message names" })),
];
