/**
 * The data view: folders by `/`, a key with its value, and the whole store at an earlier revision.
 *
 * The folder, the search, the key and the revision are parameters of the page's address, so each state can be linked. A
 * revision of 0 means the present. While the group is unavailable, the view becomes read-only, and shows what a single
 * node has stored.
 */

import type { VNode } from "preact";
import { useLayoutEffect, useMemo, useState } from "preact/hooks";
import { Button } from "../parts.tsx";
import { takeRestored } from "../restore/arrival.ts";
import { describeRights, mayWrite, readablePrefixes } from "../rights.ts";
import { go, linkTo, type Route } from "../route.ts";
import type { Session } from "../session.ts";
import { EntryPanel } from "./entry.tsx";
import { Folder, type Link } from "./folder.tsx";
import { useArrival, useKeyFocus } from "./focus.ts";
import { folderOf, foldersOf, shownName } from "./names.ts";
import { NewKey } from "./new-key.tsx";
import { useOutage } from "./outage.ts";
import { type PastFolder, UndoNotice } from "./put-back.tsx";
import { SearchResults } from "./search.tsx";
import { TimeTravel } from "./time.tsx";
import { UnfinishedCopies } from "./unfinished-copies.tsx";

export function Explorer({ session: own, route }: { readonly session: Session; readonly route: Route }): VNode | null {
  const { parameters } = route;
  const prefix = parameters.get("prefix") ?? "";
  const name = parameters.get("key");
  const revision = Number(parameters.get("revision") ?? 0) || 0;
  const group = parameters.get("group") ?? undefined;
  const contains = parameters.get("contains") ?? "";
  const reverse = parameters.has("reverse");
  const hasOutage = useOutage(own, parameters.toString());
  const session = useMemo(() => (hasOutage ? own.stale() : own), [own, hasOutage]);
  const [isAdding, setAdding] = useState(false);
  const [changes, setChanges] = useState(0);
  const changed = (): void => setChanges((before) => before + 1);
  const [deleted, setDeleted] = useState<(PastFolder & { readonly group: string }) | null>(null);
  const [outcome, setOutcome] = useState<{ readonly prefix: string; readonly text: string } | null>(() => {
    const text = takeRestored(own.group);
    return text === undefined ? null : { prefix, text };
  });
  const returned = (text: string): void => {
    setDeleted(null);
    setOutcome({ prefix, text });
    changed();
    go(link({ revision: 0 }));
  };
  const copied = (to: string, text: string): void => {
    setOutcome({ prefix: to, text });
    changed();
    go(link({ prefix: to }));
  };
  const link: Link = (to) => {
    const at = to.revision ?? revision;
    const folder = to.prefix === undefined ? { prefix, contains } : { prefix: to.prefix, contains: to.contains };
    return linkTo("data", {
      group,
      ...folder,
      key: to.key,
      revision: at === 0 ? "" : String(at),
      reverse: (to.reverse ?? reverse) ? "1" : "",
    });
  };
  const listing = `${session.group} ${prefix} ${contains} ${revision} ${reverse} ${hasOutage}`;
  useKeyFocus(name, (key) => link({ key }));
  return (
    <>
      <h1 class="unseen">Data</h1>
      {hasOutage && (
        <p class="notice outage" role="status">
          <strong>The group is unavailable.</strong> You see what one node has stored, which may be out of date. You can
          make changes again when the group has a leader. <a href={linkTo("cluster", { group })}>See what is wrong</a>
        </p>
      )}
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
          <Search prefix={prefix} contains={contains} link={link} />
          {!mayWrite(own.rights) && <p class="muted">{describeRights(own.rights)}</p>}
          <TimeTravel
            session={session}
            prefix={readablePrefixes(session.rights, prefix)[0] ?? session.rights.prefixes[0] ?? ""}
            revision={revision}
            choose={(at) => go(link({ revision: at, ...(name !== null && { key: name }) }))}
          />
          {revision === 0 && mayWrite(session.rights) && <UnfinishedCopies session={session} done={copied} />}
          {revision === 0 && deleted?.group === session.group && (
            <UndoNotice key={deleted.revision} session={session} folder={deleted} done={returned} />
          )}
          {revision === 0 && outcome?.prefix === prefix && (
            <Outcome key={outcome.text} text={outcome.text} close={() => setOutcome(null)} />
          )}
          {contains !== "" ? (
            <SearchResults
              key={listing}
              session={session}
              prefix={prefix}
              text={contains}
              revision={revision}
              selected={name}
              linkOf={(key) => link({ key })}
              everywhere={link({ prefix: "", contains })}
              changes={changes}
              changed={changed}
            />
          ) : (
            <Folder
              key={listing}
              session={session}
              prefix={prefix}
              revision={revision}
              reverse={reverse}
              selected={name}
              link={link}
              changes={changes}
              changed={changed}
              deleted={(folder) => {
                setDeleted({ ...folder, group: session.group });
                setOutcome(null);
              }}
              returned={returned}
              copied={copied}
            />
          )}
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

/** Takes the focus, because the button of the action has gone with its folder. */
function Outcome({ text, close }: { readonly text: string; readonly close: () => void }): VNode {
  return (
    <p ref={useArrival()} class="notice good" role="status" tabIndex={-1}>
      {text} <Button onClick={close}>Done</Button>
    </p>
  );
}

function Trail({ prefix, link }: { readonly prefix: string; readonly link: Link }): VNode | null {
  const folders = foldersOf(prefix);
  const rest = prefix.slice(folderOf(prefix).length);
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

interface SearchOptions {
  readonly prefix: string;
  readonly contains: string;
  readonly link: Link;
}

function Search({ prefix, contains, link }: SearchOptions): VNode | null {
  const [isPartial, setPartial] = useState(contains !== "");
  const [typed, setTyped] = useState<string | null>(null);
  // The form stays when the address changes, and so keeps the focus.
  useLayoutEffect(() => {
    setPartial(contains !== "");
    setTyped(null);
  }, [prefix, contains]);
  const text = typed ?? (isPartial ? contains : prefix);
  return (
    <form
      class="search"
      role="search"
      onSubmit={(event) => {
        event.preventDefault();
        go(link(isPartial ? { prefix: folderOf(prefix), contains: text } : { prefix: text }));
      }}
    >
      <select
        aria-label="Kind of search"
        value={isPartial ? "contains" : "begins"}
        onChange={(event) => setPartial(event.currentTarget.value === "contains")}
      >
        <option value="begins">Begins with</option>
        <option value="contains">Contains</option>
      </select>
      <input
        type="search"
        aria-label={isPartial ? "Keys that contain" : "Keys that begin with"}
        placeholder={isPartial ? "A part of a name…" : "A prefix…"}
        autocomplete="off"
        spellcheck={false}
        value={text}
        onInput={(event) => setTyped(event.currentTarget.value)}
      />
      <button class="button">Find</button>
    </form>
  );
}
