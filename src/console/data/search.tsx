/** Finds the keys of a folder and its subfolders whose names contain a text. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { formatCount, plural } from "../../support/format.ts";
import { useLoaded } from "../loading.ts";
import { Button, Problem, Waiting } from "../parts.tsx";
import { mayWrite } from "../rights.ts";
import type { Session } from "../session.ts";
import { KeyList } from "./selection.tsx";
import { findItems, type Matches } from "./store.ts";

interface Options {
  readonly session: Session;
  readonly prefix: string;
  readonly text: string;
  readonly revision: number;
  readonly selected: string | null;
  readonly linkOf: (name: string) => string;
  readonly changed: () => void;
}

export function SearchResults({ session, prefix, text, revision, selected, linkOf, changed }: Options): VNode {
  const [further, setFurther] = useState<Matches>();
  const [problem, setProblem] = useState<unknown>();
  const first = useLoaded(
    () => findItems(session, prefix, text, { items: [], searched: 0, cursor: null, revision }),
    "first",
  );
  const found = further ?? first.value;
  if (found === undefined) {
    return first.error === undefined ? <Waiting rows={8} /> : <Problem error={first.error} retry={first.reload} />;
  }
  const searchFurther = (): Promise<void> => {
    setProblem(undefined);
    return findItems(session, prefix, text, found).then(setFurther, setProblem);
  };
  return (
    <>
      <p class="count muted" role="status">
        {plural(found.items.length, "match", "matches")} in{" "}
        {found.cursor === null ? plural(found.searched, "key") : `the first ${formatCount(found.searched)} keys`}
      </p>
      <KeyList
        session={session}
        prefix={prefix}
        items={found.items}
        revision={revision}
        current={selected}
        linkOf={linkOf}
        isEditable={revision === 0 && mayWrite(session.rights)}
        changed={changed}
      />
      <Problem error={problem} />
      {found.cursor !== null && <Button onClick={searchFurther}>Search further</Button>}
    </>
  );
}
