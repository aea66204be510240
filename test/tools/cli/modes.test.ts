/** Walks all pairs of command and option: an option is used by the mode, or reported. */

import type { Option } from "commander";
import { describe, expect, test, vi } from "vitest";
import { checkOptions, collect, modesOf, pathOf } from "../../../src/tools/cli/check-options.ts";
import { exitCodeOf, messageOf } from "../../../src/tools/cli/exit.ts";
import { createProgram } from "../../../src/tools/cli/program.ts";
import { prepareWords } from "../../../src/tools/cli/words.ts";
import { leavesOf } from "./leaves.ts";

/** Parses a command line as the program does, without acting on it. Returns the refusal, the warnings, or "accepted". */
function verdictOf(words: readonly string[]): string {
  const program = createProgram();
  for (const leaf of leavesOf(program)) leaf.action(() => {});
  const write = vi.spyOn(process.stderr, "write").mockReturnValue(true);
  try {
    program.parse(prepareWords(program, words), { from: "user" });
    return write.mock.calls.join("").trim() || "accepted";
  } catch (error) {
    return `${exitCodeOf(error)}: ${messageOf(error)}`;
  } finally {
    write.mockRestore();
  }
}

const program = createProgram();
const leaves = leavesOf(program);
const globals = program.options.filter(({ long }) => long !== "--version");
/** Operands that lead into each mode that an option does not select. */
const operandLists = [[], ["a"], ["a", "b"], ["a.csv"], ["a.json"], ["a.env"], ["a.yaml"]];

function valueOf({ required, argChoices, long }: Option): string[] {
  if (!required) return [];
  if (long === "--keep") return ["1d"];
  if (long === "--where") return ["a=1"];
  return [long === "--user" ? "a:b" : (argChoices?.at(-1) ?? "1")];
}

describe.each(leaves.map((leaf) => [pathOf(leaf), leaf] as const))("%s", (path, leaf) => {
  const accepts = (operands: readonly string[], options: readonly Option[]): boolean => {
    const written = options.map((option) => ({ flag: option.long ?? "", value: valueOf(option)[0] ?? "" }));
    try {
      return checkOptions(leaf, operands, written).length === 0;
    } catch (error) {
      expect(exitCodeOf(error)).toBe(2);
      return false;
    }
  };

  test("has a mode for each option of its own", () => {
    // Only a terminal leads into the live mode.
    const options = leaf.options.filter(({ long }) => `${path} ${long}` !== "status --interval");
    // Another option may select the mode.
    const isUsed = (option: Option): boolean =>
      operandLists.some((operands) => options.some((other) => accepts(operands, [...new Set([option, other])])));
    const unused = options.filter((option) => !isUsed(option));
    expect(unused.map(({ long }) => long)).toEqual([]);
  });

  test("refuses each option that its mode does not declare, or warns if it only reads", () => {
    const required = leaf.registeredArguments.filter((argument) => argument.required);
    const operands = required.map(({ argChoices }) => argChoices?.[0] ?? "1");
    const mandatory = leaf.options.filter((option) => option.mandatory);
    const start = [...path.split(" "), ...operands, ...mandatory.flatMap((one) => [one.long ?? "", ...valueOf(one)])];
    for (const option of [...globals, ...leaf.options].filter(({ hidden }) => !hidden)) {
      const flag = option.long ?? "";
      const given = { operands, options: new Map([[flag, valueOf(option)[0] ?? ""]]) };
      const mode = modesOf(leaf).find(({ when }) => when === undefined || when(given));
      const isUsed = flag === "--no-color" || mode?.uses.includes(flag) === true;
      const verdict = verdictOf([...start, flag, ...valueOf(option)]);
      expect(`${flag} ${verdict}`).toMatch(
        isUsed
          ? / accepted$/
          : new RegExp(` ${mode?.onlyReads === true ? "raftctl" : 2}: ${path}.* does not use ${flag}\\.`),
      );
    }
  });

  test("refuses two values of an option, unless it collects them", () => {
    for (const { long: flag = "", parseArg } of [...globals, ...leaf.options].filter(({ required }) => required)) {
      if (parseArg === collect || ["--write-out", "--order", "--consistency"].includes(flag)) continue;
      const written = ["1", "2"].map((value) => ({ flag, value }));
      expect(() => checkOptions(leaf, [], written)).toThrow(`${flag} is given twice`);
    }
  });

  test("takes no option as the value of another one", () => {
    const options = [...globals, ...leaf.options];
    const others = [...options.flatMap(({ long, short }) => [long, short]), "--", "--dry-runn", "--ttl=1", "-wjson"];
    for (const { long = "" } of options.filter(({ required }) => required)) {
      for (const next of others.filter((word) => word !== undefined)) {
        expect(() => prepareWords(program, [...path.split(" "), long, next])).toThrow(`${long} needs a value`);
      }
    }
  });

  test("takes no empty value in silence", () => {
    for (const { long: flag = "" } of [...globals, ...leaf.options].filter(({ required }) => required)) {
      if (flag === "--write-out" || flag === "--order" || flag === "--consistency") continue;
      const said = (operands: readonly string[]): string => {
        try {
          return checkOptions(leaf, operands, [{ flag, value: "" }]).join();
        } catch (error) {
          return messageOf(error);
        }
      };
      for (const operands of operandLists) expect(said(operands)).toMatch(/is empty|does not use/);
    }
  });
});

test.each([
  ["restore b.ndjson --revision 1", "restore of a file does not use --revision."],
  ["restore b.ndjson --time 2030-01-01T00:00:00Z", "restore of a file does not use --time."],
  ["restore b.ndjson --exact", "restore of a file does not use --exact."],
  ["restore --into a --exact --keep-existing", "Use either --exact or --keep-existing."],
  ["restore --into a --time 2030-01-01T00:00:00Z --revision 1", "Use either --time or --revision."],
  ["del --from-key job/1 job/2", "del of a range does not use --from-key."],
  ["del --prefix --from-key job/", "Use either --prefix or --from-key."],
  ["token create a --role reader --group f --groups g", "Use either --group or --groups."],
  ["del k --prefix --prefix=false", "--prefix is given twice, with different values."],
  ["restore --into a --exact --yes=0 -y", "--yes is given twice, with different values."],
  ["lock t echo deploy --group prod", "--group can belong to raftctl or to echo."],
  ["lock t grep -- x", "-- can belong to raftctl or to grep."],
  ["put k v --version", "--version prints the version of raftctl, and takes no arguments."],
  ["restore b.ndjson --user a:b", "restore of a file does not use --user."],
  ["restore --abandon b.ndjson", 'restore --abandon does not use "b.ndjson".'],
  ["--group a group delete b", "group delete does not use --group."],
  ["--group a --group b del k", "--group is given twice, with different values."],
  ["put k v --token t --user a:b", "Use either --token or --user."],
  ["get k --rev 1 --revision 2", "Use either --rev or --revision."],
  ["list --reverse --order ASCEND", "Use either --reverse or --order=ASCEND."],
  ["get k --json -w simple", "Use either --json or --write-out=simple."],
  ["import a.env --separator ;", "import of an .env file does not use --separator."],
  ["import a.csv --columns export", "import of a table does not use --columns."],
])("%s is refused", (line, sentence) => {
  expect(verdictOf(line.split(" "))).toBe(`2: ${sentence}`);
});

test.each([
  "get a --prefix=true --keys-only=false --order ASCEND --consistency l -w simple",
  "watch a --rev 3 --prev-kv",
  "put a b --prev-kv --previous",
  "--cacert ca.pem --key own.key --cert own.pem get a",
  "import a.csv --cert own.pem --key name",
  "member list -w table",
  "token create a --role reader --prefix a/ --prefix b/",
  "lock t --ttl 5s echo deploy",
  "import a.csv --prefix=--dry-run",
  "incr a --min -5 --token -x_Yz",
  "import a.csv --prefix -tmp --separator -",
  "lock t --ttl 5s -- echo --group prod --version",
])("%s is accepted", (line) => {
  expect(verdictOf(line.split(" "))).toBe("accepted");
});

test("a switch with a value is read as etcdctl reads it, unless it is data", () => {
  const words = ["put", "--if-absent=1", "--previous=false", "--metadata=--hex=true", "--", "--hex=true"];
  expect(prepareWords(program, words)).toEqual(["put", "--if-absent", ...words.slice(3)]);
});

test.each(["lease revoke", "lease keep-alive", "lease timetolive", "lease grant 1m --id", "put a b --lease"])(
  "%s refuses an id that can mean two leases",
  (line) => {
    const verdictFor = (id: string): string => verdictOf([...line.split(" "), id]);
    expect(verdictFor("0000000000000010")).toMatch(/^2: .*Write 16 if etcdctl has printed this id, or else 10/);
    for (const id of ["10", "0000000000000007", "1000000000000010"]) expect(verdictFor(id)).toBe("accepted");
  },
);

test.each([
  ["get a --limit 1", "get of one key does not use --limit."],
  ["backup --list b.ndjson", 'backup --list does not use "b.ndjson".'],
  ["backup --list --prefix a/", "backup --list does not use --prefix."],
  ["get k -w json", "-w json prints the JSON of raftctl"],
  ["get k -w table", "get of one key does not use --write-out=table."],
  ["elect --listen e value", 'elect --listen does not use "value".'],
])("%s runs with a warning", (line, sentence) => {
  expect(verdictOf(line.split(" "))).toContain(`raftctl: ${sentence}`);
});
