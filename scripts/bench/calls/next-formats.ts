/** Turns on the writers of the stored forms that this release only reads. `--next` loads it before each Worker. */

Object.assign(globalThis, { [Symbol.for("durable-raft: next formats")]: true });
