/** Backs up and restores an object of a replicated class. */

import { ApiError } from "../../group/base/errors.ts";
import { putStream } from "../../group/backups/export-bucket.ts";
import { thrownText } from "../../classes/base/thrown-text.ts";
import { withName } from "../../classes/calls/object-calls.ts";
import { clientOf } from "../../group/client/binding-clients.ts";
import { plainGroupOf } from "../../classes/calls/object-names.ts";
import { decodeResult } from "../../classes/codec/call-codec.ts";
import { encodeBackupBegin } from "../../classes/transfer/change-notices.ts";
import { haveSamePages } from "../../classes/transfer/export-format.ts";
import { exportStream } from "../../classes/transfer/export-stream.ts";
import { offerName, readBackupStatus } from "../../classes/transfer/catalog-entry.ts";
import { restoreObject } from "../../classes/transfer/restore.ts";
import type { BackupKind } from "./backup-kind.ts";

export const classKind: BackupKind = {
  marks: {},
  status: readBackupStatus,

  /** From this command on, a write sends a new notice. So the export has all writes that the earlier notices stand for. */
  async begin(target, before, cover) {
    if (before.state === "absent") return before;
    const { noticeMs, round } = before;
    if (noticeMs !== null) cover({ noticeMs, round });
    const result = decodeResult((await clientOf(target).propose(target, encodeBackupBegin(), true)).body);
    if (result.kind === "threw") throw result.error;
    return await readBackupStatus(target);
  },

  async store(target, { round }, { bucket, key }) {
    return { round, bytes: (await putStream(bucket, key, () => exportStream(target))).size };
  },

  hasDataOf: async (target, open) => await haveSamePages(await open(), await exportStream(target)),

  async restore(target, open, options) {
    const { name } = options;
    const restore = (): Promise<void> => restoreObject(target, open, options);
    await (name === null ? restore() : withName(target, name, restore)).catch((error: unknown) => {
      if (error instanceof ApiError) throw error;
      throw new ApiError("invalid_body", `The restore was refused: ${thrownText(error)}`, { isConclusive: true });
    });
    if (name !== null && plainGroupOf(name) === null) offerName(target, name);
  },
};
