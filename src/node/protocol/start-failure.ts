/** The error of a node whose state machine can't be created. */

const prefix = "createStateMachine() fails: ";

export function startFailure(cause: unknown): Error {
  return new Error(prefix + String(cause), { cause });
}

/** Goes by the message, because the class of an error does not survive a call to an object. */
export function isStartFailure(message: string | undefined): message is string {
  return message?.startsWith(prefix) === true;
}
