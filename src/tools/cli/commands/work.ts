/** `work`: lists, retries and cancels the effects, the schedules and the alarm of replicated objects. */

import type { Command } from "commander";
import type { WorkEntry } from "../../../client/index.ts";
import { shellWord } from "../../../group/base/group-name.ts";
import { formatCount, formatDuration, plural } from "../../../support/format.ts";
import { contextOf, parseCount } from "../context.ts";
import { CliError, exitCode } from "../exit.ts";
import { confirm } from "../input.ts";
import { visible } from "../terminal/visible.ts";
import { inObjects, type Objects, objectsOf } from "./work-objects.ts";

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

const maxPageItems = 1000;
/** How many items the list of a class has of each object, unless it lists all. */
const classItems = 10;
const targetHelp = "as the list prints it, such as 'fetch https://pay.example.com'";

export function addWorkCommand(program: Command): void {
  const work = program
    .command("work")
    .description("list, retry and cancel the effects, schedules and alarms of objects");
  const add = (
    name: string,
    action: (objects: Objects, flags: ListFlags & SteerFlags, command: Command) => Promise<void>,
  ): Command =>
    work
      .command(name, { isDefault: name === "list" })
      .argument("[class]", "the name of its binding, such as EVENT")
      .argument("[object]", "its name, or --group EVENT/gig; default: all with failing work")
      .action(async (className: string | undefined, object: string | undefined, flags: object, command: Command) => {
        await action(await objectsOf(command, className, object), flags, command);
      });
  add("list", list)
    .description("print each item with its attempts, its last error and its next attempt")
    .option("--failing", "only the items that are failing or set aside")
    .option("--target <target>", targetHelp)
    .option("--id <id>", "only this item")
    .option("--details", "also print URLs, headers, bodies and arguments")
    .option("--limit <count>", "at most this many items, or objects of a class (default: 100, 0 for all)", parseCount)
    .option("--after <cursor>", "continue a list that was cut short");
  const addSteering = (action: "retry" | "cancel"): Command =>
    add(action, (...given) => steer(action, ...given))
      .option("--id <id>", "this item")
      .option("--target <target>", `all that fail at this target, ${targetHelp}`)
      .option("--all", "all that fail");
  addSteering("retry").description("try failing work now, or send effects that were set aside");
  addSteering("cancel")
    .description("cancel work; the `then` of an effect gets a failed result")
    .option("--pending", "with --target or --all: also the items that have not failed")
    .option("-y, --yes", "do not ask");
}

async function list(objects: Objects, flags: ListFlags, command: Command): Promise<void> {
  const { groups: all, isClass, labelOf } = objects;
  const { limit: given = 100, after: first, ...others } = flags;
  const { output } = contextOf(command);
  const limit = given === 0 ? Infinity : given;
  const filter = isClass ? { ...others, failing: true } : others;
  const rest = isClass ? all.filter((group) => group > (first ?? "")) : all;
  const groups = rest.slice(0, limit);
  const lists: WorkEntry[][] = [];
  const failure = await inObjects(command, { ...objects, groups }, async (group, index) => {
    const { connection } = contextOf(command, group);
    let [after, remaining] = isClass ? [undefined, given === 0 ? limit : classItems] : [first, limit];
    const found: WorkEntry[] = [];
    lists[index] = found;
    do {
      const options = { ...filter, after, limit: Math.min(remaining, maxPageItems) };
      const { items, next } = await connection.administer((admin) => admin.listWork(options));
      found.push(...items);
      [after, remaining] = [next ?? undefined, remaining - items.length];
    } while (after !== undefined && remaining > 0);
    if (after === undefined) return;
    output.note(
      visible(
        isClass ? `${labelOf(group)} has more: name it for the rest.` : `The list continues with --after=${after}`,
      ),
    );
  });
  const items = groups.flatMap((group, index) => (lists[index] ?? []).map((item) => ({ group, ...item })));
  if (output.isJson) for (const item of items) await output.json(item);
  else if (items.length > 0) {
    const columns = ["ID", "TARGET", "LANE", "STATE", "AGE", "ATTEMPTS", "NEXT", "BEHIND", "LAST ERROR"];
    const row = (object: string, cells: string[], details: string): string[] => [
      ...(isClass ? [object] : []),
      ...cells,
      ...(filter.details ? [details] : []),
    ];
    const rows = items.map((item) => row(labelOf(item.group), rowOf(item), item.details ?? "–"));
    await output.table([row("OBJECT", columns, "DETAILS"), ...rows]);
  } else if (failure === undefined) {
    output.note(unmatched(objects, filter) ?? (filter.failing ? "No work is failing." : "No work is pending."));
  }
  if (groups.length < rest.length) {
    const more = plural(rest.length - groups.length, "more object");
    output.note(visible(`The list continues for ${more} with --after=${groups.at(-1)}`));
  }
  if (failure !== undefined) throw failure;
}

const listAdvice = ({ subject }: Objects): string =>
  `\`raftctl work list ${visible(shellWord(subject))}\` prints the ids and targets.`;

/** A mistyped id or target matches nothing, which must not read as if all were well. */
function unmatched(objects: Objects, { id, target, failing }: ListFlags): string | undefined {
  if (id === undefined && target === undefined) return undefined;
  const which = `${failing === true ? "failing " : ""}work has this ${id === undefined ? "target" : "id"}`;
  return `No ${which}. ${listAdvice(objects)}`;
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

async function steer(action: "retry" | "cancel", objects: Objects, flags: SteerFlags, command: Command): Promise<void> {
  const { groups, isClass, labelOf } = objects;
  const { yes, ...selection } = flags;
  const { id, target, all, pending } = selection;
  if (id === undefined && target === undefined && all !== true) {
    throw new CliError("Select the work with --id, --target or --all.", exitCode.usage, listAdvice(objects));
  }
  // Schedules of different objects have the same ids, and the registry knows only the objects whose work fails.
  if (isClass && (id !== undefined || pending === true)) {
    throw new CliError(`${id === undefined ? "--pending" : "--id"} needs the name of an object.`, exitCode.usage);
  }
  if (groups.length === 0) return contextOf(command).output.note("No work is failing.");
  if (action === "cancel" && id === undefined) {
    const which = `all ${pending ? "" : "failing "}work${target === undefined ? "" : ` for ${target}`}`;
    const place = groups.length === 1 ? groups.map(labelOf).join() : plural(groups.length, "object");
    await confirm(visible(`This cancels ${which} of ${place}.`), yes);
  }
  let changed = 0;
  const failure = await inObjects(command, objects, async (group) => {
    const { connection, output } = contextOf(command, group);
    const result = await connection.administer((admin) => admin[`${action}Work`](selection));
    changed += result.count;
    const done = `${plural(result.count, "item")} ${action === "retry" ? "retried" : "cancelled"}`;
    await (output.isJson ? output.json(result) : output.line(`${visible(labelOf(group))}: ${done}`));
  });
  if (failure !== undefined) throw failure;
  const failing = action === "retry" || (id === undefined && pending !== true);
  const note = changed === 0 ? unmatched(objects, { ...selection, failing }) : undefined;
  if (note !== undefined) contextOf(command).output.note(note, "yellow");
}
