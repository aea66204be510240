/** An argument with which the library's method `#import` would delete all stored values of an object. */

import { valuesShape } from "../../src/classes/transfer/plain-values.ts";
import { pageOf } from "../../src/classes/transfer/table-pages.ts";

export const erasingStep = { ...pageOf(valuesShape, null, null, []), copy: 1 };
