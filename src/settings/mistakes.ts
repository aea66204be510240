/** The error for a wrong setting, which a caller also recognizes when a node has thrown it. */

const prefix = "Invalid setting: ";

/** @param mistake begins with the name of the setting */
export function settingError(mistake: string): Error {
  return new Error(prefix + mistake);
}

/** Goes by the message, because the class of an error does not survive a call to an object. */
export function isSettingError(message: string | undefined): boolean {
  return message?.startsWith(prefix) === true;
}

/** Throws an `Error` that names the first unknown field of a table. */
export function refuseUnknown(table: object, known: readonly string[], path: string): void {
  const unknown = Object.keys(table).find((name) => !known.includes(name));
  if (unknown !== undefined) throw settingError(`${path}.${unknown} is unknown. Use ${known.join(", ")}`);
}
