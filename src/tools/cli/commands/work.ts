/** `work`: lists, retries and cancels the effects, the schedules and the alarm of replicated objects. */

import type { Command } from "commander";
import type { WorkEntry } from "../../../client/index.ts";
import { formatCount, formatDuration, plural } from "../../../support/format.ts";
import { contextOf, parseCount } from "../context.ts";
import { CliError, exitCode } from "../exit.ts";
import { confirm } from "../input.ts";
import { visible } from "../terminal/visible.ts";

interface ListFlags {
  readonly failing?: boolean;
  readonly target?: string;
  readonly id?: string;
  readonly details?: boolean;
  readonly limit?: number;
  readonly after?: string;
}

interface SteerFlags {
  readonly id?: string;
  readonly target?: string;
  readonly all?: boolean;
  readonly pending?: boolean;
  readonly yes?: boolean;
}

/** The objects that a command is about, by names such as `EVENT/gig`. */
interface Objects {
  readonly groups: readonly string[];
  /** Whether the operator has named only their class. */
  readonly isClass: boolean;
}

const maxPageItems = 1000;
const targetHelp = "as the list prints it, such as 'fetch https://pay.example.com'";

export function addWorkCommand(program: Command): void {
  const work = program
    .command("work")
    .description("list, retry and cancel the effects, schedules and alarms of objects");
  const add = <Flags>(
    name: string,
    action: (objects: Objects, flags: Flags, command: Command) => Promise<void>,
  ): Command =>
    work
      .command(name, { isDefault: name === "list" })
      .argument("[class]", "the name of its binding, such as EVENT")
      .argument("[object]", "its name; --group EVENT/gig selects it too")
      .action(async (className: string | undefined, object: string | undefined, flags: Flags, command: Command) => {
        await action(await objectsOf(command, className, object), flags, command);
      });
  add("list", list)
    .description("print each item with its attempts, its last error and its next attempt")
    .option("--failing", "only the items that are failing or set aside")
    .option("--target <target>", targetHelp)
    .option("--id <id>", "only this item")
    .option("--details", "also print URLs, headers, bodies and arguments")
    .option("--limit <count>", "at most this many items (default: 100, 0 for all)", parseCount)
    .option("--after <cursor>", "continue a list that was cut short");
  const addSteering = (action: "retry" | "cancel"): Command =>
    add<SteerFlags>(action, (...given) => steer(action, ...given))
      .option("--id <id>", "this item")
      .option("--target <target>", `all that fail at this target, ${targetHelp}`)
      .option("--all", "all that fail");
  addSteering("retry").description("try failing work now, or send effects that were set aside");
  addSteering("cancel")
    .description("cancel work; the `then` of an effect gets a failed result")
    .option("--pending", "with --target or --all: also the items that have not failed")
    .option("-y, --yes", "do not ask");
}

function objectsOf(command: Command, className: string | undefined, object: string | undefined): Promise<Objects> {
  const named = object === undefined ? undefined : `${className}/${object}`;
  const group = className === undefined ? contextOf(command).connection.group : (named ?? className);
  if (group?.includes("/") === true) return Promise.resolve({ groups: [group], isClass: false });
  throw new CliError("Name a class and an object.", exitCode.usage, "`raftctl status --all` lists the objects.");
}

async function list({ groups, isClass }: Objects, flags: ListFlags, command: Command): Promise<void> {
  const { limit = 100, after: first, ...filter } = flags;
  const { output } = contextOf(command);
  const rows: string[][] = [];
  for (const group of groups) {
    const { connection } = contextOf(command, group);
    let [after, remaining] = [first, limit === 0 ? Infinity : limit];
    do {
      const options = { ...filter, after, limit: Math.min(remaining, maxPageItems) };
      const { items, next } = await connection.administer((admin) => admin.listWork(options));
      for (const item of items) {
        if (output.isJson) await output.json({ group, ...item });
        else rows.push([...(isClass ? [group] : []), ...rowOf(item), ...(filter.details ? [item.details ?? "–"] : [])]);
      }
      [after, remaining] = [next ?? undefined, remaining - items.length];
    } while (after !== undefined && remaining > 0);
    if (after !== undefined) output.note(`The list of ${visible(group)} continues with --after=${after}`);
  }
  if (output.isJson) return;
  if (rows.length === 0) return output.note(filter.failing ? "No work is failing." : "No work is pending.");
  const columns = ["ID", "TARGET", "LANE", "STATE", "AGE", "ATTEMPTS", "NEXT", "BEHIND", "LAST ERROR"];
  await output.table([[...(isClass ? ["OBJECT"] : []), ...columns, ...(filter.details ? ["DETAILS"] : [])], ...rows]);
}

function rowOf({ id, target, lane, state, since, attempts, next_attempt: next, behind, error }: WorkEntry): string[] {
  const [ageMs, inMs] = [Date.now() - Date.parse(since ?? ""), Date.parse(next ?? "") - Date.now()];
  return [
    id,
    target,
    lane ?? "–",
    state.replace("_", " "),
    ageMs >= 0 ? formatDuration(ageMs) : "–",
    formatCount(attempts),
    next === null ? "–" : inMs > 0 ? `in ${formatDuration(inMs)}` : "now",
    formatCount(behind),
    error ?? "–",
  ];
}

async function steer(
  action: "retry" | "cancel",
  { groups }: Objects,
  flags: SteerFlags,
  command: Command,
): Promise<void> {
  const { yes, ...selection } = flags;
  const { id, target, all, pending } = selection;
  if (id === undefined && target === undefined && all !== true) {
    throw new CliError(
      "Select the work with --id, --target or --all.",
      exitCode.usage,
      "`raftctl work list` prints it.",
    );
  }
  if (action === "cancel" && id === undefined) {
    const which = `all ${pending ? "" : "failing "}work${target === undefined ? "" : ` for ${target}`}`;
    const place = groups.length === 1 ? groups.join() : plural(groups.length, "object");
    await confirm(visible(`This cancels ${which} of ${place}.`), yes);
  }
  for (const group of groups) {
    const { connection, output } = contextOf(command, group);
    const result = await connection.administer((admin) => admin[`${action}Work`](selection));
    if (output.isJson) await output.json(result);
    else
      await output.line(
        `${visible(group)}: ${plural(result.count, "item")} ${action === "retry" ? "retried" : "cancelled"}`,
      );
  }
}
