/** Loads the Worker before the first test of a file. */

// oxlint-disable-next-line import/no-unassigned-import
import "./worker.ts";
