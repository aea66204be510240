/**
 * Lists the Durable Object classes that a Worker binds, and finds the catalogs of their backups in the bucket.
 *
 * The objects of a replicated class register in the R2 bucket of the backups. A `BackupCatalog` has these entries for one
 * class of one deployment. Several deployments can use the same bucket, so each one publishes the id of its catalog
 * under the name of the binding, where the others find it.
 */

import { type Env, isNamespace, localObjectBinding } from "../../support/settings/env.ts";
import { bucketFailed, listBucket, putText } from "../../group/backups/bucket.ts";
import { ignoringLock } from "../../support/platform/bucket-calls.ts";
import { BackupCatalog } from "../../group/backups/catalog.ts";
import { maxRelatives, publishedFolder, publishedIds } from "../../node/catalog/predecessors.ts";

export interface ObjectClass {
  /** The name of its binding. */
  readonly name: string;
  /**
   * The Worker's environment with this binding as `RAFT_NODE`. Calls with it reach the nodes of the class's objects.
   */
  readonly env: Env;
  /** The Worker's environment as it is. */
  readonly workerEnv: Env;
  readonly catalog: BackupCatalog;
}

/** The class with the same binding in another deployment that has used the bucket. */
export interface Relative {
  readonly catalog: BackupCatalog;
  /** Whether its first backup came before that of this deployment. A later one is a copy, such as a preview. */
  readonly isEarlier: boolean;
}

/**
 * Returns the Durable Object bindings of the application. A binding does not show whether its class is replicated, so
 * the result includes classes without replication. It also includes `RAFT_NODE`, which can have the store or a state machine.
 */
export function classBindings(env: Env): readonly (readonly [name: string, binding: DurableObjectNamespace])[] {
  return Object.entries(env).flatMap(([name, binding]: [string, unknown]) =>
    isNamespace(binding) && name !== localObjectBinding ? [[name, binding] as const] : [],
  );
}

/**
 * Returns each class of `classBindings` with its catalog. The catalogs are in the bucket `RAFT_BACKUPS`, so the
 * result is empty if that bucket is not bound.
 */
export function boundClasses(env: Env): readonly ObjectClass[] {
  const bucket = env.RAFT_BACKUPS;
  if (bucket === undefined) return [];
  return classBindings(env).map(([name, binding]) => ({
    name,
    env: { ...env, RAFT_NODE: binding },
    workerEnv: env,
    catalog: BackupCatalog.of(bucket, binding),
  }));
}

/**
 * Whether an object of the class has registered. Only replicated objects register. So a true result also proves that
 * the class is replicated, and that its objects understand the calls that are sent to Raft nodes.
 */
export async function hasObjects({ catalog }: ObjectClass): Promise<boolean> {
  return (await catalog.entries(1)).length > 0;
}

export async function relativesOf(found: ObjectClass): Promise<readonly Relative[]> {
  const { bucket, id: own } = found.catalog;
  const ids = await catalogsOf(found);
  return ids.flatMap((id, at) =>
    id === own ? [] : { catalog: new BackupCatalog(bucket, id), isEarlier: !ids.slice(0, at).includes(own) },
  );
}

/** Lets a later deployment find the backups of this one. Returns whether the bucket had that record already. */
export async function publishClass(found: ObjectClass): Promise<boolean> {
  const { bucket, id } = found.catalog;
  const ids = await catalogsOf(found, Infinity);
  if (ids.includes(id)) return true;
  await putText(bucket, `${publishedFolder(found.name)}${new Date().toISOString()}/${id}`, "").catch(ignoringLock);
  return false;
}

/** Undefined until this deployment has backed up an object of the class. */
export async function timeOfFirstBackup(found: ObjectClass): Promise<number | undefined> {
  const { bucket, id } = found.catalog;
  const keys = await listBucket(bucket, { prefix: publishedFolder(found.name) }, maxRelatives);
  return keys.find(({ key }) => key.endsWith(`/${id}`))?.uploaded.getTime();
}

function catalogsOf({ catalog, name }: ObjectClass, limit?: number): Promise<readonly string[]> {
  return publishedIds(catalog.bucket, name, limit).catch(bucketFailed);
}
