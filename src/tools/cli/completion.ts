/** Finds the candidates for shell completion. */

import type { Command, Option } from "commander";
import { contextOf } from "./context.ts";
import { textOf, toBytes } from "./bytes.ts";

export interface Candidate {
  readonly word: string;
  readonly description: string;
}

/** Only keys of this form are offered, because a shell would need quotes around the others. */
const plainKey = /^[\p{L}\p{N}_./@%+,:=-]+$/u;
const maxKeys = 100;
const keyArguments = new Set(["key", "prefix"]);

/** @param words the words after `raftctl`. The last one is the word to complete, and may be empty */
export async function complete(program: Command, words: readonly string[]): Promise<Candidate[]> {
  const last = words.at(-1) ?? "";
  let command = program;
  const operands: string[] = [];
  let open: Option | undefined;
  for (const word of words.slice(0, -1)) {
    if (word === "--") return [];
    if (open !== undefined) {
      open = undefined;
      continue;
    }
    if (word.startsWith("-")) {
      const option = optionsOf(command).find(({ long, short }) => word === long || word === short);
      open = option?.required === true ? option : undefined;
      continue;
    }
    const next = command.commands.find((one) => one.name() === word || one.aliases().includes(word));
    if (next === undefined) operands.push(word);
    else command = next;
  }
  const [, name, value] = /^(--[^=]+)=(.*)$/.exec(last) ?? [];
  const option = optionsOf(command).find(({ long }) => long === name);
  if (value !== undefined && option !== undefined) {
    return choicesOf(option)
      .filter(({ word }) => word.startsWith(value))
      .map(({ word, description }) => ({ word: `${name}=${word}`, description }));
  }
  const candidates = open === undefined ? await candidatesOf(command, operands, last) : choicesOf(open);
  return candidates.filter(({ word }) => word.startsWith(last));
}

function optionsOf(command: Command): Option[] {
  const own = command.createHelp().visibleOptions(command);
  return command.parent === null ? own : [...own, ...optionsOf(command.parent)];
}

function choicesOf({ argChoices = [] }: Option): Candidate[] {
  return argChoices.map((word) => ({ word, description: "" }));
}

async function candidatesOf(command: Command, operands: readonly string[], last: string): Promise<Candidate[]> {
  if (last.startsWith("-")) {
    return optionsOf(command).map(({ long, short, description }) => ({ word: long ?? short ?? "", description }));
  }
  const commands = command.createHelp().visibleCommands(command);
  if (commands.length > 0) return commands.map((one) => ({ word: one.name(), description: one.description() }));
  const argument = command.registeredArguments[operands.length];
  if (argument?.name() === "class" || argument?.name() === "object") return await objectsOf(command, operands[0], last);
  if (argument === undefined || !keyArguments.has(argument.name())) return [];
  return await keysOf(command, last);
}

/** Returns the names of a class's objects, or the names of the classes if `className` is undefined. */
async function objectsOf(command: Command, className: string | undefined, prefix: string): Promise<Candidate[]> {
  const words = await contextOf(command).connection.administer(async (admin) =>
    className === undefined
      ? (await admin.listClasses()).classes.map((one) => one.class)
      : (await admin.listObjects(className, { prefix, limit: maxKeys })).objects.map(({ name }) => name ?? ""),
  );
  return words.filter((word) => plainKey.test(word)).map((word) => ({ word, description: "" }));
}

async function keysOf(command: Command, prefix: string): Promise<Candidate[]> {
  const keys: Candidate[] = [];
  await contextOf(command).connection.run(async (store) => {
    const span = prefix === "" ? { all: true } : { prefix: toBytes(prefix) };
    for await (const { keyBytes } of store.entries(span, { limit: maxKeys, keysOnly: true, isStale: true })) {
      const word = textOf(keyBytes) ?? "";
      if (plainKey.test(word)) keys.push({ word, description: "" });
    }
  });
  return keys;
}

/** Scripts that ask `raftctl complete` for each word. */
export const completionScripts = {
  // bash also splits words at ":" and "=", which can occur in keys. So the script joins the pieces that have no blank
  // between them.
  bash: `_raftctl() {
  local IFS=$'\\n' rest="$COMP_LINE" piece blanks last done
  local -a words=()
  for piece in "\${COMP_WORDS[@]:0:COMP_CWORD+1}"; do
    blanks="\${rest%%"$piece"*}"
    rest="\${rest#*"$piece"}"
    if [[ -z $piece || -n $blanks || \${#words[@]} == 0 ]]; then words+=("$piece")
    else words[\${#words[@]}-1]+="$piece"; fi
  done
  last="\${words[\${#words[@]}-1]}"
  [[ $piece == [:=]* ]] && done="$last" || done="\${last%"$piece"}"
  COMPREPLY=($(raftctl complete -- "\${words[@]:1}" 2>/dev/null | cut -f 1))
  COMPREPLY=("\${COMPREPLY[@]#"$done"}")
}
complete -o default -F _raftctl raftctl
`,
  zsh: `#compdef raftctl
_raftctl() {
  local line
  local -a words_found texts
  for line in "\${(@f)$(raftctl complete -- "\${(@)words[2,CURRENT]}" 2>/dev/null)}"; do
    [[ -z $line ]] && continue
    words_found+=("\${line%%$'\\t'*}")
    texts+=("\${line/$'\\t'/  }")
  done
  if (( \${#words_found} )); then compadd -l -d texts -a words_found; else _files; fi
}
compdef _raftctl raftctl
`,
  fish: `complete -c raftctl -f -a '(raftctl complete -- (commandline -opc)[2..] (commandline -ct) 2>/dev/null)'
complete -c raftctl -n '__fish_seen_subcommand_from import export put' -F
`,
} as const;
