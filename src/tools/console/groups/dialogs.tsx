/** Creates and deletes groups. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { RaftError } from "../../../client/index.ts";
import { Button, Dialog, Field, WorkProgress } from "../parts.tsx";
import type { Session } from "../session.ts";
import { useWork } from "../work.ts";

interface NewOptions {
  readonly session: Session;
  readonly done: () => void;
  readonly close: () => void;
}

export function NewGroup({ session, done, close }: NewOptions): VNode | null {
  const [name, setName] = useState("");
  const [deletedName, setDeletedName] = useState<string | null>(null);
  const recreate = name === deletedName;
  const perform = async (): Promise<void> => {
    const use = await readUseOf(session, name);
    if (use === "taken") throw new Error(`The group ${name} already exists. Choose another name.`);
    if (use === "deleted" && !recreate) {
      setDeletedName(name);
      throw new Error(
        "A group of this name was deleted. A new one begins empty, and tokens that named the deleted group have no access to it.",
      );
    }
    await session.admin.putGroup(name, {}, { recreate });
    done();
  };
  return (
    <Dialog title="New group" action={recreate ? "Use the name again" : "Create"} perform={perform} close={close}>
      <Field label="Name" value={name} onInput={setName} required hint="Letters, digits, “_”, “.” and “-”." />
    </Dialog>
  );
}

async function readUseOf({ admin }: Session, name: string): Promise<"free" | "taken" | "deleted"> {
  try {
    await admin.getGroup(name);
    return "taken";
  } catch (error) {
    if (error instanceof RaftError && error.code === "not_found") return "free";
    if (error instanceof RaftError && error.code === "group_deleted") return "deleted";
    throw error;
  }
}

export interface BegunDeletion {
  readonly group: string;
  /** The nodes that still have data of the group. */
  readonly remaining: readonly string[];
  /** Keeps a repetition from deleting a new group of the same name. */
  readonly request: { readonly idempotencyKey: string; readonly epoch: number | undefined };
}

interface DeleteOptions {
  readonly session: Session;
  readonly group: string;
  readonly done: (deletion: BegunDeletion) => void;
  readonly close: () => void;
}

export function DeleteGroup({ session, group, done, close }: DeleteOptions): VNode | null {
  const [typed, setTyped] = useState("");
  const [epoch, setEpoch] = useState<number | undefined>(undefined);
  const [idempotencyKey] = useState(() => crypto.getRandomValues(new Uint32Array(4)).join("-"));
  const perform = async (): Promise<void> => {
    if (typed !== group) throw new Error("That is not the name of this group.");
    const request = { idempotencyKey, epoch };
    const { remaining } = await session.admin.deleteGroup(group, request).catch((error: unknown) => {
      if (!(error instanceof RaftError) || error.code !== "not_confirmed") throw error;
      setEpoch(Number(error.facts["epoch"]));
      setTyped("");
      throw new Error("This group has taken the name of a deleted one. To delete it too, type its name again.");
    });
    done({ group, remaining, request });
  };
  return (
    <Dialog title={`Delete ${group}?`} action="Delete permanently" kind="danger" perform={perform} close={close}>
      <p>All its keys, its history and its nodes are deleted at once. Only a backup can bring them back.</p>
      <Field label={`Type ${group} to confirm`} value={typed} onInput={setTyped} required />
    </Dialog>
  );
}

interface UnfinishedOptions {
  readonly session: Session;
  readonly deletion: BegunDeletion;
  readonly done: (deletion: BegunDeletion) => void;
}

/** The list of groups leaves out a group as soon as its deletion begins, so this notice stands for it. */
export function UnfinishedDeletion({ session, deletion, done }: UnfinishedOptions): VNode {
  const { group, remaining, request } = deletion;
  const work = useWork();
  const finish = async (): Promise<void> => {
    const result = await session.admin.deleteGroup(group, request).catch((error: unknown) => {
      const isReused = error instanceof RaftError && ["not_confirmed", "idempotency_key_reused"].includes(error.code);
      throw isReused
        ? new Error("A new group has taken this name. Only a cron trigger can delete the old data now.")
        : error;
    });
    done({ ...deletion, remaining: result.remaining });
    if (result.remaining.length > 0) throw new Error(`There is still no response from ${result.remaining.join(", ")}.`);
  };
  return (
    <>
      <p class="notice" role="status">
        <b>{group} is still being deleted.</b> Its data remains on {remaining.join(", ")}, which did not respond. If the
        deployment has a cron trigger, that keeps trying.{" "}
        <Button onClick={() => work.run(finish)} disabled={work.isBusy} of={group}>
          Finish deleting
        </Button>
      </p>
      <WorkProgress work={work} />
    </>
  );
}
