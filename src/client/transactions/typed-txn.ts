/** Derives the types of a transaction's results from its operations. */

import type { ClientEntry, Operation, OperationResult, Txn } from "../base/types.ts";

type ResultOf<Given> = Given extends { readonly txn: infer Nested extends Txn }
  ? { readonly kind: "txn" } & Outcome<Nested["success"], Nested["failure"]>
  : Given extends Readonly<Record<infer Kind extends "put" | "get" | "delete" | "increment", unknown>>
    ? Extract<OperationResult<ClientEntry>, { readonly kind: Kind }>
    : OperationResult<ClientEntry>;

type Each<Given extends readonly Operation[]> = { readonly [Index in keyof Given]: ResultOf<Given[Index]> };
type ResultsOf<Given> = Given extends readonly Operation[] ? Each<Given> : readonly [];

type Outcome<Success, Failure> =
  | { readonly succeeded: true; readonly results: ResultsOf<Success> }
  | { readonly succeeded: false; readonly results: ResultsOf<Failure> };

/** `succeeded` says which list ran. Each result has the type of its operation. */
export type TypedTxnResult<Given extends Txn> = Outcome<Given["success"], Given["failure"]> & {
  /** The store's revision. */
  readonly revision: number;
};
