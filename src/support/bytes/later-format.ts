/**
 * The message for data of a later release, which a caller also recognizes when a node has thrown it.
 *
 * After a rollback, a node can find a storage or a log entry that it can't read. It then throws an error with this
 * text. The Worker recognizes the text, and adds the advice to deploy the later release again.
 */

const cause = "was written by a later release";

export const laterFormatAdvice = "Deploy that release again. No data is lost.";

/** @param data such as `storage of schema 5` */
export function laterFormat(data: string): string {
  return `${data} ${cause}`;
}

/** Goes by the message, because the class of an error does not survive a call to an object. */
export function isLaterFormat(message: string | undefined): boolean {
  return message?.includes(cause) === true;
}
