/** Finds the keys of a folder and its subfolders whose names contain a text. */

import type { VNode } from "preact";
import { useEffect } from "preact/hooks";
import { formatCount, plural } from "../../../support/format.ts";
import { Freshness } from "../freshness.tsx";
import { Button, Problem, Waiting } from "../parts.tsx";
import { mayWrite } from "../rights.ts";
import type { Session } from "../session.ts";
import { findMore, newSearch } from "./matches.ts";
import { folderOf, shownName } from "./names.ts";
import { usePages } from "./pages.ts";
import { KeyList } from "./selection.tsx";

interface Options {
  readonly session: Session;
  readonly prefix: string;
  readonly text: string;
  readonly revision: number;
  readonly selected: string | null;
  readonly linkOf: (name: string) => string;
  /** The address of the same search in all keys. */
  readonly everywhere: string;
  /** The number of changes that this page has made. */
  readonly changes: number;
  readonly changed: () => void;
}

export function SearchResults(options: Options): VNode {
  const { session, prefix, text, revision, selected, linkOf, everywhere, changes, changed } = options;
  const search = usePages(
    () => findMore(session, text, newSearch(session, prefix, revision)),
    (before) => (before.remaining.length === 0 ? null : findMore(session, text, before)),
  );
  const { value: found, error, reload } = search;
  useEffect(() => (search.isLoading && found === undefined ? undefined : reload()), [changes]);
  if (found === undefined) return error === undefined ? <Waiting rows={8} /> : <Problem error={error} retry={reload} />;
  const isComplete = found.remaining.length === 0;
  return (
    <>
      <p class="count muted" role="status">
        {plural(found.items.length, "match", "matches")} in{" "}
        {isComplete ? plural(found.searched, "key") : `the first ${formatCount(found.searched)} keys`}
        {prefix !== "" && (
          <>
            {" "}
            of <code>{shownName(prefix)}</code> · <a href={everywhere}>Search all keys</a>
          </>
        )}
      </p>
      <KeyList
        key={changes}
        session={session}
        prefix={folderOf(prefix)}
        items={found.items}
        revision={revision}
        current={selected}
        linkOf={linkOf}
        isEditable={revision === 0 && mayWrite(session.rights)}
        changed={changed}
      />
      {!isComplete && <Button onClick={search.showMore}>Search further</Button>}
      <Freshness of={search} name="matches" />
    </>
  );
}
