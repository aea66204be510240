/** Arguments and results of `RaftAdmin`, which have the field names of the HTTP API. */

export type * from "./types/backups.ts";
export type * from "./types/calls.ts";
export type * from "./types/groups.ts";
export type * from "./types/health.ts";
export type * from "./types/objects.ts";
export type * from "./types/requests.ts";
export type * from "./types/tables.ts";
export type * from "./types/tokens.ts";
export type * from "./types/work.ts";
