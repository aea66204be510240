/** The error of a malformed record. */

export { MalformedError } from "./records.ts";
