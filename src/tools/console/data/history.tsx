/** Lists the changes of a key. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { formatBytes, formatTime } from "../../../support/format.ts";
import { useLoaded } from "../loading.ts";
import { Button, Problem, Waiting } from "../parts.tsx";
import type { Session } from "../session.ts";
import { readHistory } from "./store.ts";

interface Options {
  readonly session: Session;
  readonly name: string;
  /** The revision of the key's present version, if the page shows that. */
  readonly current: number | undefined;
  readonly compare: (revision: number) => void;
}

type Changes = Awaited<ReturnType<typeof readHistory>>;

export function History({ session, name, current, compare }: Options): VNode | null {
  const first = useLoaded(() => readHistory(session, name, null), `${name} ${current}`);
  const [longer, setLonger] = useState<Changes & { readonly of: Changes }>();
  const [problem, setProblem] = useState<unknown>();
  const { value } = first;
  if (value === undefined) {
    return first.error === undefined ? <Waiting /> : <Problem error={first.error} retry={first.reload} />;
  }
  const { changes, cursor } = longer?.of === value ? longer : value;
  const showMore = async (): Promise<void> => {
    setProblem(undefined);
    const add = (page: Changes): void => setLonger({ ...page, changes: [...changes, ...page.changes], of: value });
    await readHistory(session, name, cursor).then(add, setProblem);
  };
  if (changes.length === 0) return <p class="empty">The history of this key has been compacted.</p>;
  return (
    <>
      <ol class="history">
        {changes.map((change) => (
          <li key={change.modRevision}>
            <span>
              {change.updatedAt === null ? `Revision ${change.modRevision}` : formatTime(change.updatedAt)}
              {change.updatedBy !== null && <> by {change.updatedBy}</>}
              <small>
                {change.type === "delete" ? "deleted" : formatBytes(change.valueBytes)} · revision {change.modRevision}
              </small>
            </span>
            {change.type === "put" && change.modRevision !== current && (
              <Button onClick={() => compare(change.modRevision)} of={`with revision ${change.modRevision}`}>
                Compare
              </Button>
            )}
          </li>
        ))}
      </ol>
      <Problem error={problem} />
      {cursor !== null && <Button onClick={showMore}>Show earlier ones</Button>}
    </>
  );
}
