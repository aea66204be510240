/** The data view: folders by `/`, a key with its value, and the whole store at an earlier revision. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { Button } from "../parts.tsx";
import { describeRights, mayWrite } from "../rights.ts";
import { go, linkTo, type Route } from "../route.ts";
import type { Session } from "../session.ts";
import { EntryPanel } from "./entry.tsx";
import { Folder, type Link } from "./folder.tsx";
import { useKeyFocus } from "./focus.ts";
import { foldersOf, shownName } from "./names.ts";
import { NewKey } from "./new-key.tsx";
import { type PastFolder, UndoNotice } from "./put-back.tsx";
import { TimeSlider } from "./time.tsx";

export function DataView({ session, route }: { readonly session: Session; readonly route: Route }): VNode | null {
  const { parameters } = route;
  const prefix = parameters.get("prefix") ?? "";
  const name = parameters.get("key");
  const revision = Number(parameters.get("revision") ?? 0) || 0;
  const group = parameters.get("group") ?? undefined;
  const [isAdding, setAdding] = useState(false);
  const [turn, setTurn] = useState(0);
  const changed = (): void => setTurn((before) => before + 1);
  const [deleted, setDeleted] = useState<(PastFolder & { readonly group: string }) | null>(null);
  const [outcome, setOutcome] = useState<{ readonly prefix: string; readonly text: string } | null>(null);
  const returned = (text: string): void => {
    setDeleted(null);
    setOutcome({ prefix, text });
    changed();
    go(link({ revision: 0 }));
  };
  const link = (to: { prefix?: string; key?: string; revision?: number }): string => {
    const at = to.revision ?? revision;
    return linkTo("data", { group, prefix: to.prefix ?? prefix, key: to.key, revision: at === 0 ? "" : String(at) });
  };
  useKeyFocus(name, (key) => link({ key }));
  return (
    <>
      <h1 class="unseen">Data</h1>
      <div class={`data ${name === null ? "" : "open"}`}>
        <section class="listing" aria-label="Keys">
          <div class="heading">
            <Trail prefix={prefix} link={link} />
            {revision === 0 && mayWrite(session.rights) && (
              <Button kind="main" onClick={() => setAdding(true)}>
                New key
              </Button>
            )}
          </div>
          <PrefixSearch prefix={prefix} search={(wanted) => go(link({ prefix: wanted }))} />
          {!mayWrite(session.rights) && <p class="muted">{describeRights(session.rights)}</p>}
          <TimeSlider
            session={session}
            prefix={prefix}
            revision={revision}
            choose={(at) => go(link({ revision: at, ...(name !== null && { key: name }) }))}
          />
          {revision === 0 && deleted?.group === session.group && (
            <UndoNotice key={deleted.revision} session={session} folder={deleted} done={returned} />
          )}
          {revision === 0 && outcome?.prefix === prefix && (
            <p class="notice good" role="status">
              {outcome.text} <Button onClick={() => setOutcome(null)}>Done</Button>
            </p>
          )}
          <Folder
            key={`${session.group} ${prefix} ${revision} ${turn}`}
            session={session}
            prefix={prefix}
            revision={revision}
            selected={name}
            link={link}
            changed={changed}
            deleted={(folder) => {
              setDeleted({ ...folder, group: session.group });
              setOutcome(null);
            }}
            returned={returned}
          />
        </section>
        {name !== null && (
          <EntryPanel
            key={`${session.group} ${name} ${revision}`}
            session={session}
            name={name}
            revision={revision}
            changed={changed}
            close={() => go(link({}))}
            show={(other) => go(link({ key: other }))}
          />
        )}
        {isAdding && (
          <NewKey
            session={session}
            prefix={prefix}
            close={() => setAdding(false)}
            done={(created) => {
              changed();
              go(link({ key: created }));
            }}
          />
        )}
      </div>
    </>
  );
}

function Trail({ prefix, link }: { readonly prefix: string; readonly link: Link }): VNode | null {
  const folders = foldersOf(prefix);
  const rest = prefix.slice(folders.at(-1)?.prefix.length ?? 0);
  return (
    <nav class="trail" aria-label="Folder">
      <a href={link({ prefix: "" })}>All keys</a>
      {folders.map((folder) => (
        <a key={folder.prefix} href={link({ prefix: folder.prefix })}>
          {shownName(folder.name)}
        </a>
      ))}
      {rest !== "" && <span>{shownName(rest)}…</span>}
    </nav>
  );
}

function PrefixSearch({
  prefix,
  search,
}: {
  readonly prefix: string;
  readonly search: (prefix: string) => void;
}): VNode | null {
  const [text, setText] = useState<string | null>(null);
  return (
    <form
      class="search"
      role="search"
      onSubmit={(event) => {
        event.preventDefault();
        search(text ?? prefix);
        setText(null);
      }}
    >
      <input
        type="search"
        aria-label="Keys that begin with"
        placeholder="Keys that begin with…"
        autocomplete="off"
        spellcheck={false}
        value={text ?? prefix}
        onInput={(event) => setText(event.currentTarget.value)}
      />
      <button class="button">Find</button>
    </form>
  );
}
