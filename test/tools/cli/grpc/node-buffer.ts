/** Node's `Buffer` with its type, which the types of Workers replace with `any`. */

import { Buffer as UntypedBuffer } from "node:buffer";

export const Buffer = UntypedBuffer as BufferConstructor;
