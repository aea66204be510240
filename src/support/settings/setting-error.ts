/** The error for a wrong setting, which a caller also recognizes when a node has thrown it. */

const prefix = "Invalid setting: ";

/** @param problem begins with the name of the setting */
export function settingError(problem: string): Error {
  return new Error(prefix + problem);
}

/** Goes by the message, because the class of an error does not survive a call to an object. */
export function isSettingError(message: string | undefined): boolean {
  return message?.startsWith(prefix) === true;
}

/** Receives a problem that the setting's reader can work around. A running deployment must not fail over it. */
export type Warn = (problem: string) => void;

export function warnOfUnknown(table: object, known: readonly string[], path: string, warn: Warn | undefined): void {
  for (const name of Object.keys(table)) {
    if (!known.includes(name)) warn?.(`${path}.${name} is unknown. Use ${known.join(", ")}`);
  }
}
