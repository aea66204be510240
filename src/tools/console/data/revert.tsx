/** Compares an earlier version of a key with the present one, and puts it back over exactly that one. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { useLoaded } from "../loading.ts";
import { Dialog, Problem, Waiting } from "../parts.tsx";
import { mayWrite } from "../rights.ts";
import type { Session } from "../session.ts";
import { Comparison } from "./comparison.tsx";
import { describeTtl, isConflict, readVersion, revertOver, type Version, writeOver } from "./version.ts";

export interface PastKey {
  readonly session: Session;
  readonly name: string;
  readonly revision: number;
}

export interface Versions {
  /** Null if the key does not exist now. */
  readonly present: Version | null;
  readonly earlier: Version;
}

export async function readVersions({ session, name, revision }: PastKey): Promise<Versions> {
  const [present, earlier] = await Promise.all([readVersion(session, name), readVersion(session, name, revision)]);
  if (earlier === null) throw new Error(`The key did not exist at revision ${revision}.`);
  return { present, earlier };
}

interface Options extends PastKey {
  readonly close: () => void;
  readonly done: () => void;
}

export function RevertDialog(options: Options): VNode | null {
  const { session, name, revision, close, done } = options;
  const isEditable = mayWrite(session.rights);
  const [conflicts, setConflicts] = useState(0);
  const { value, error: failure, reload } = useLoaded(() => readVersions(options), String(conflicts));
  const [dropsTtl, setDropsTtl] = useState(false);
  const title = isEditable ? `Back to revision ${revision}?` : `Revision ${revision}`;
  if (value === undefined) {
    return (
      <Dialog title={title} close={close}>
        {failure === undefined ? <Waiting /> : <Problem error={failure} retry={reload} />}
      </Dialog>
    );
  }
  const { present, earlier } = value;
  const bringsTtl = earlier.lease !== null && earlier.lease !== present?.lease;
  const isLasting = bringsTtl && dropsTtl;
  const after = isLasting ? { ...earlier, lease: null, ttl: null } : earlier;
  const perform = async (): Promise<void> => {
    try {
      await (isLasting ? writeOver(session, name, after, present) : revertOver(session, name, revision, present));
    } catch (error) {
      if (!isConflict(error)) throw error;
      setConflicts(conflicts + 1);
      throw new Error("This key has changed in the meantime, so it was not put back. Check the new comparison.", {
        cause: error,
      });
    }
    done();
  };
  return (
    <Dialog title={title} {...(isEditable && { action: "Put it back" })} perform={perform} close={close}>
      {present === null && <p>The key does not exist now.</p>}
      <Comparison before={present} after={after} />
      {isEditable && bringsTtl && (
        <>
          {!dropsTtl && (
            <p class="notice">
              <strong>The key will expire.</strong> It gets the time that this version had left
              {earlier.ttl !== null && `, at most ${describeTtl(earlier)}`}.
            </p>
          )}
          <label class="check">
            <input type="checkbox" checked={dropsTtl} onChange={(event) => setDropsTtl(event.currentTarget.checked)} />{" "}
            Without a TTL
          </label>
        </>
      )}
    </Dialog>
  );
}
