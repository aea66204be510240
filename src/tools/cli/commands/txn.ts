/**
 * `txn`: changes several keys at once, if conditions hold.
 *
 * The transaction comes from standard input. It is either the three parts of `etcdctl txn`, which `../txn-text.ts`
 * parses, or JSON for the HTTP API, which is passed on as it is. In both forms the command asks before a
 * transaction that can delete all keys.
 */

import type { Command } from "commander";
import { decoded, jsonWith } from "../../../client/transport/http.ts";
import { type OperationResult, RaftError } from "../../../client/index.ts";
import { textOf } from "../bytes.ts";
import { type Context, contextOf, mayBeAllKeys, reportChange, show } from "../context.ts";
import { CliError, exitCode } from "../exit.ts";
import { ask, confirm, readStdin } from "../input.ts";
import { plural } from "../../../support/format.ts";
import { parseCompare, parseRequest, parseTxn, type Request, type TxnLines } from "../txn-text.ts";
import { entryJson } from "./entry-json.ts";
import { printEntry, printListedValue } from "./print-entry.ts";

interface TxnFlags {
  readonly interactive?: boolean;
  readonly fail?: boolean;
  readonly yes?: boolean;
}

export function addTxnCommand(program: Command): void {
  const txn = program
    .command("txn")
    .description("read and change several keys at one revision, if conditions hold")
    .option("-i, --interactive", "ask for each part")
    .option("--fail", "exit with code 3 if a compare does not hold")
    .option("--yes", "do not ask before all keys or a range are deleted")
    .action(async ({ interactive, fail, yes = false }: TxnFlags) => {
      const context = contextOf(txn);
      // `--interactive` asks for each part only at a terminal. A pipe delivers all parts at once.
      const text = interactive === true && process.stdin.isTTY ? undefined : await readText();
      const succeeded =
        text?.trimStart().startsWith("{") === true
          ? await runJson(text.trimStart(), yes, context)
          : await run(text === undefined ? await askForTxn() : parseTxn(text), yes, context);
      if (fail === true && !succeeded) process.exitCode = exitCode.unmet;
    });
}

async function readText(): Promise<string> {
  const text = textOf(await readStdin("the transaction"));
  if (text !== undefined) return text;
  throw new CliError("The transaction is not UTF-8.", exitCode.usage, 'Write other bytes in quotes, such as "\\xff".');
}

async function runJson(
  body: string,
  isConfirmed: boolean,
  { connection, output, notation }: Context,
): Promise<boolean> {
  const { etcd, user } = connection.settings;
  if (etcd === true || user !== undefined || notation !== "text") {
    throw new CliError("txn with JSON does not use --etcd, --user, --hex or --base64.", exitCode.usage);
  }
  if (deletesAllKeys(body)) await confirm(`This transaction can delete all keys of ${connection.name}.`, isConfirmed);
  const response = await connection.administer((admin) => admin.request("txn", { method: "POST", body }));
  const text = await response.text().catch((error: unknown) => {
    const message = `${connection.settings.url} did not send a complete response.`;
    throw new RaftError("unreachable", message, { ambiguous: true, cause: error });
  });
  const result = decoded(true, () => jsonWith<{ readonly succeeded: boolean }>(text, "succeeded"));
  await output.json({ ...result, group: connection.group });
  return result.succeeded;
}

/**
 * Whether a transaction in JSON can delete all keys. Returns false for invalid JSON, so that the server refuses it and
 * reports the position of the error.
 */
function deletesAllKeys(body: string): boolean {
  try {
    return hasDeletionOfAll(JSON.parse(body) as JsonTxn);
  } catch {
    return false;
  }
}

/**
 * The parts of a transaction's JSON that can delete keys. The API accepts several names for each branch of a
 * transaction, so every field is treated as a possible branch.
 */
type JsonTxn = Readonly<Record<string, readonly { readonly txn?: JsonTxn; readonly delete?: JsonSpan }[] | null>>;

interface JsonSpan {
  readonly all?: boolean | null;
  readonly start?: string | null;
  readonly end?: string | null;
  readonly key_encoding?: string;
}

function hasDeletionOfAll(txn: JsonTxn): boolean {
  const operations = Object.values(txn).flatMap((branch) => branch ?? []);
  return operations.some(({ txn: nested, delete: span }) => {
    if (!span) return nested ? hasDeletionOfAll(nested) : false;
    const start = Buffer.from(span.start ?? "", span.key_encoding === "base64" ? "base64" : "utf8");
    return span.all === true || (typeof span.end !== "string" && mayBeAllKeys({ start }));
  });
}

async function run({ compares, success, failure }: TxnLines, isConfirmed: boolean, context: Context): Promise<boolean> {
  const { connection, output } = context;
  const all = [...success, ...failure];
  if (all.length === 0) {
    throw new CliError("The transaction has no operation.", exitCode.usage, "`raftctl txn --help` has an example.");
  }
  if (all.some(({ operation }) => "delete" in operation && mayBeAllKeys(operation.delete))) {
    await confirm(`This transaction can delete all keys of ${connection.name}.`, isConfirmed);
  }
  if (all.some(({ isUnmarkedRange }) => isUnmarkedRange === true)) {
    await confirm("del with two keys deletes the range between them. --range on its line confirms that.", isConfirmed);
  }
  const operationsOf = (requests: readonly Request[]) => requests.map(({ operation }) => operation);
  const txn = { if: compares, success: operationsOf(success), failure: operationsOf(failure) };
  const { succeeded, results, revision } = await connection.run((store) => store.txn(txn));
  if (!output.isJson) {
    await output.line(succeeded ? "SUCCESS" : "FAILURE");
    for (const [position, result] of results.entries()) {
      await print(result, (succeeded ? success : failure)[position], context);
    }
  }
  if (output.isJson || results.some(({ kind }) => kind !== "get")) {
    await reportChange(context, { succeeded, results: results.map(resultJson), revision });
  }
  return succeeded;
}

async function print(result: OperationResult, request: Request | undefined, context: Context): Promise<void> {
  const { output, notation } = context;
  if (result.kind === "put") {
    await output.line("OK");
    if (result.previous !== null) await printEntry(result.previous, context);
  } else if (result.kind === "delete") {
    await output.line(`${plural(result.deleted, "key")} deleted`);
    for (const entry of result.previous) await printEntry(entry, context);
  } else if (result.kind === "get" && request !== undefined && "get" in request.operation) {
    const { keysOnly = false, countOnly = false } = request.operation.get;
    if (countOnly) await output.line(String(result.count));
    for (const entry of result.entries) {
      if (request.printsValueOnly === true) await printListedValue(entry, context);
      else if (keysOnly) await output.line(show(entry.keyBytes, notation));
      else await printEntry(entry, context);
    }
  }
}

function resultJson(result: OperationResult): unknown {
  if (result.kind === "get") return { get: { items: result.entries.map(entryJson), count: result.count } };
  if (result.kind === "put") {
    return { put: { ...(result.previous !== null && { previous: entryJson(result.previous) }) } };
  }
  if (result.kind !== "delete") return { [result.kind]: {} };
  const { deleted, previous } = result;
  return { delete: { deleted, ...(previous.length > 0 && { previous: previous.map(entryJson) }) } };
}

async function askForTxn(): Promise<TxnLines> {
  return {
    compares: await askForLines("compares:", parseCompare),
    success: await askForLines("success requests (get, put, del):", parseRequest),
    failure: await askForLines("failure requests (get, put, del):", parseRequest),
  };
}

/** Prompts again after an invalid line. */
async function askForLines<Parsed>(title: string, parse: (line: string) => Parsed): Promise<Parsed[]> {
  process.stderr.write(`${title}\n`);
  const parsed: Parsed[] = [];
  for (;;) {
    const line = await ask(">");
    if (line === undefined || line.trim() === "") return parsed;
    try {
      parsed.push(parse(line));
    } catch (error) {
      if (!(error instanceof CliError)) throw error;
      process.stderr.write(`${error.message} ${error.hint}\n`);
    }
  }
}
