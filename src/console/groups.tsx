/** All groups of the deployment: open, make and delete them. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { RaftError } from "../client/index.ts";
import { formatBytes } from "./format.ts";
import { GroupLimits } from "./group-limits.tsx";
import { useLoaded } from "./loading.ts";
import { Button, Dialog, Field, Problem, Waiting } from "./parts.tsx";
import { linkTo } from "./route.ts";
import { defaultGroup } from "./rights.ts";
import type { Session } from "./session.ts";
import { Table } from "./table.tsx";

export function GroupsView({ session }: { readonly session: Session }): VNode | null {
  const [cursors, setCursors] = useState<readonly string[]>([]);
  const [dialog, setDialog] = useState<{ readonly deletes: string } | { readonly limits: string } | "new" | null>(null);
  const cursor = cursors.at(-1) ?? "";
  const page = useLoaded(() => session.admin.listGroups({ status: true, limit: 50, cursor }), cursor);
  return (
    <section>
      <div class="heading">
        <h1>Groups</h1>
        <Button kind="main" onClick={() => setDialog("new")}>
          New group
        </Button>
      </div>
      <p class="muted">
        Each group has its own nodes, keys and leader. An unused group becomes idle, and costs only storage.
      </p>
      <Problem error={page.error} retry={page.reload} />
      {page.value === undefined && page.error === undefined && <Waiting />}
      {page.value !== undefined && (
        <Table
          columns={["Group", "State", "Leader", "Size"]}
          numbers={["Size"]}
          rows={page.value.groups.map(({ group, state = "–", leader, bytes }) => ({
            key: group,
            cells: [
              <a href={linkTo("cluster", { group: group === defaultGroup ? "" : group })}>{group}</a>,
              state,
              leader ?? "–",
              bytes === undefined || bytes === null ? "–" : formatBytes(bytes),
            ],
            actions: (
              <>
                <Button onClick={() => setDialog({ limits: group })} of={`of ${group}`}>
                  Limits…
                </Button>
                {group !== defaultGroup && (
                  <Button onClick={() => setDialog({ deletes: group })} of={group}>
                    Delete…
                  </Button>
                )}
              </>
            ),
          }))}
        />
      )}
      <div class="actions start">
        {cursors.length > 0 && <Button onClick={() => setCursors(cursors.slice(0, -1))}>Previous</Button>}
        {page.value !== undefined && page.value.cursor !== null && (
          <Button onClick={() => setCursors([...cursors, page.value?.cursor ?? ""])}>Next</Button>
        )}
      </div>
      {dialog === "new" && <NewGroup session={session} done={page.reload} close={() => setDialog(null)} />}
      {dialog !== null && dialog !== "new" && "limits" in dialog && (
        <GroupLimits session={session} group={dialog.limits} close={() => setDialog(null)} />
      )}
      {dialog !== null && dialog !== "new" && "deletes" in dialog && (
        <DeleteGroup session={session} group={dialog.deletes} done={page.reload} close={() => setDialog(null)} />
      )}
    </section>
  );
}

interface DialogOptions {
  readonly session: Session;
  readonly done: () => void;
  readonly close: () => void;
}

function NewGroup({ session, done, close }: DialogOptions): VNode | null {
  const [name, setName] = useState("");
  const perform = async (): Promise<void> => {
    await session.admin.putGroup(name);
    done();
  };
  return (
    <Dialog title="New group" action="Create" perform={perform} close={close}>
      <Field label="Name" value={name} onInput={setName} required hint="Letters, digits, “_”, “.” and “-”." />
    </Dialog>
  );
}

function DeleteGroup({ session, group, done, close }: DialogOptions & { readonly group: string }): VNode | null {
  const [typed, setTyped] = useState("");
  const [epoch, setEpoch] = useState<number | undefined>(undefined);
  const perform = async (): Promise<void> => {
    if (typed !== group) throw new Error("That is not the name of this group.");
    await session.admin.deleteGroup(group, { epoch }).catch((error: unknown) => {
      if (!(error instanceof RaftError) || error.code !== "not_confirmed") throw error;
      setEpoch(Number(error.facts["epoch"]));
      setTyped("");
      throw new Error("This group has taken the name of a deleted one. To delete it too, type its name again.");
    });
    done();
  };
  return (
    <Dialog title={`Delete ${group}?`} action="Delete permanently" kind="danger" perform={perform} close={close}>
      <p>All its keys, its history and its nodes are deleted at once. Only a backup can bring them back.</p>
      <Field label={`Type ${group} to confirm`} value={typed} onInput={setTyped} required />
    </Dialog>
  );
}
