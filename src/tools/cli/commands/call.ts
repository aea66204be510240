/** `call`: runs a method of an object, or sends a state machine a command or a query, in one group or in each of a class. */

import { randomUUID } from "node:crypto";
import type { Command } from "commander";
import { type GroupCall, type GroupCallResult, RaftError } from "../../../client/index.ts";
import { isBoundName } from "../../../group/base/group-name.ts";
import { formatCount, plural } from "../../../support/format.ts";
import { parseForJson } from "../../../support/json/exact-json.ts";
import { fromBytes, type Notation, toBytes } from "../bytes.ts";
import { type Context, contextOf, parseName, show, untilInterrupted } from "../context.ts";
import { CliError, exitCode, exitCodeOf, messageOf, PartlyDone } from "../exit.ts";
import { GroupOutput } from "../terminal/output.ts";
import { inLanes, listBoundGroups } from "./each-group.ts";

interface CallFlags {
  readonly command?: string;
  readonly query?: string;
  readonly frees?: boolean;
  readonly key?: string;
  readonly create?: boolean;
  readonly class?: string;
  readonly after?: string;
}

export function addCallCommand(program: Command): void {
  const command = program
    .command("call")
    .description("run a method of an object, or send a state machine a command or a query")
    .argument("[method]")
    .argument("[arguments...]", `each is JSON, such as 5, '"text"' or '{"id":7}'`)
    .option("--command <text>", "send a state machine this command")
    .option("--query <text>", "send a state machine this query")
    .option("--frees", "the command deletes data, so a full group takes it")
    .option("--key <text>", "idempotency key: a repetition within a day gets the first result", parseName)
    .option("--create", "create the group if it does not exist")
    .option("--class <binding>", "call each object or state machine of this binding", parseName)
    .option("--after <group>", "with --class: continue after this group", parseName)
    .action(async (method: string | undefined, args: readonly string[], flags: CallFlags) => {
      const context = contextOf(command);
      if (method !== undefined && flags.class === undefined && !isBoundName(context.connection.group ?? "")) {
        const hint = "For example: raftctl --group EVENT/gig call seatsLeft";
        throw new CliError("Name the object with --group, or its class with --class.", exitCode.usage, hint);
      }
      const caller = new Caller(callOf(method, args, flags, context.notation), flags);
      await (flags.class === undefined ? callOne(context, caller) : callEach(command, flags.class, flags, caller));
    });
}

function callOf(method: string | undefined, args: readonly string[], flags: CallFlags, notation: Notation): GroupCall {
  const { command, query, frees } = flags;
  const bytes = (text: string): string => fromBytes(toBytes(text, notation), "base64");
  if (command !== undefined) return { command: bytes(command), encoding: "base64", ...(frees === true && { frees }) };
  if (query !== undefined) return { query: bytes(query), encoding: "base64" };
  if (method === undefined) throw new CliError("Name a method, or use --command or --query.", exitCode.usage);
  return { method, args: args.map(parseArgument) };
}

function parseArgument(text: string, at: number): unknown {
  try {
    return parseForJson(text);
  } catch {
    throw new CliError(`Argument ${at + 1} is not valid JSON.`, exitCode.usage, `Write a text as '"text"'.`);
  }
}

/** Sends the call under one key, so that the user can repeat the command after any failure. */
class Caller {
  private readonly call: GroupCall;
  private readonly flags: CallFlags;
  /** Null if the class takes none. */
  private key: string | null;

  constructor(call: GroupCall, flags: CallFlags) {
    [this.call, this.flags, this.key] = [call, flags, flags.key ?? randomUUID()];
  }

  get hasKey(): boolean {
    return this.key !== null;
  }

  get advice(): string {
    if ("query" in this.call) return "Repeat the command.";
    if (this.key === null) return "A class from replicate() takes no key, so a repetition runs the method again.";
    const option = this.flags.key === undefined ? `--key ${this.key}` : "the same --key";
    return `Repeat the command within a day with ${option}, and no call takes effect twice.`;
  }

  async send(context: Context, signal?: AbortSignal): Promise<GroupCallResult> {
    const options = { idempotencyKey: this.key, create: this.flags.create, ...(signal && { signal }) };
    try {
      return await context.connection.administer((admin) => admin.callGroup(this.call, options));
    } catch (error) {
      const takesNoKey = error instanceof RaftError && error.facts["takes_no_key"] === true;
      if (!takesNoKey || this.flags.key !== undefined) throw error;
      this.key = null;
      return await this.send(context, signal);
    }
  }
}

async function callOne(context: Context, caller: Caller): Promise<void> {
  const signal = untilInterrupted();
  const answer = await caller.send(context, signal).catch((error: unknown) => {
    if (signal.aborted) context.output.note(`The call may have taken effect. ${caller.advice}`, "red");
    signal.throwIfAborted();
    if (!(error instanceof RaftError) || !error.ambiguous) throw error;
    throw new PartlyDone(error.code, messageOf(error), caller.advice);
  });
  await print(context, answer);
}

async function print({ output, notation }: Context, answer: GroupCallResult): Promise<void> {
  const { result, encoding, warning } = answer;
  if (output.isJson) await output.json(answer);
  else if (encoding === undefined) await output.line(JSON.stringify(result));
  else await output.line(show(toBytes(String(result), encoding === "base64" ? encoding : "text"), notation));
  if (warning !== null) output.note(warning, "yellow");
}

/** A failure does not stop the other calls. Ctrl-C begins no further one, and waits for those that are under way. */
async function callEach(command: Command, binding: string, flags: CallFlags, caller: Caller): Promise<void> {
  const context = contextOf(command);
  const groups = (await groupsOf(context, binding, flags.after)).filter((group) => group > (flags.after ?? ""));
  const [signal, failures] = [untilInterrupted(), [] as RaftError[]];
  let [done, last] = [0, flags.after];
  const visit = async (group: string): Promise<void> => {
    if (signal.aborted) return;
    last = group;
    const own = contextOf(command, group);
    try {
      const answer = await caller.send(own);
      done += 1;
      await print({ ...own, output: new GroupOutput(own.output, answer.group) }, answer);
    } catch (error) {
      // These would end the same way in each group.
      const isOfAll = !(error instanceof RaftError) || exitCodeOf(error) === exitCode.denied || ofCall.has(error.code);
      if (isOfAll && done === 0) throw error;
      const output = new GroupOutput(own.output, group);
      if (!(error instanceof RaftError)) throw error;
      if (error.code === "group_deleted") return output.note("is left out, because it is deleted.", "yellow");
      failures.push(error);
      const [{ code, ambiguous }, message] = [error, messageOf(error)];
      if (output.isJson) await output.json({ error: { code, message, ambiguous } });
      else output.note(ambiguous ? `${message} The call may have taken effect.` : message, "red");
    }
  };
  await inLanes(groups, visit, binding);
  context.output.note(`${binding}: ${formatCount(done)} of ${plural(groups.length, "group")} called`);
  if (signal.aborted) {
    const rest = last === undefined ? "" : `To call only the others, repeat the command with --after ${last}`;
    context.output.note(caller.hasKey ? caller.advice : `${caller.advice} ${rest}`, "red");
    signal.throwIfAborted();
  }
  if (failures.length === 0) return;
  const code = done > 0 || failures.some(({ ambiguous }) => ambiguous) ? exitCode.ambiguous : exitCodeOf(failures[0]);
  throw new CliError(`The call has failed in ${plural(failures.length, "group")}.`, code, caller.advice);
}

/** The errors that depend on the call alone. */
const ofCall = new Set(["not_found", "invalid_body", "invalid_parameter", "invalid_header", "too_large"]);

/** Returns the groups in the order of their names. Throws unless the list is whole. */
async function groupsOf(context: Context, binding: string, after: string | undefined): Promise<readonly string[]> {
  if (after?.startsWith(`${binding}/`) === false) {
    throw new CliError(`--after takes a group of ${binding}, such as ${binding}/acme.`, exitCode.usage);
  }
  const known = await context.connection.administer((admin) => admin.listClasses());
  const classes = known.classes.filter((one) => one.class === binding);
  const { others, gap } = await listBoundGroups(context, Promise.resolve({ ...known, classes }));
  if (gap !== undefined) throw new CliError(`${gap} Nothing was called.`, exitCode.unavailable);
  const groups = others.filter((group) => group.startsWith(`${binding}/`)).toSorted();
  if (groups.length > 0) return groups;
  throw new CliError(
    `${binding} has no registered groups.`,
    exitCode.unmet,
    "`raftctl status --all` lists the groups.",
  );
}
