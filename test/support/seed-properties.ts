/** Gives all property-based tests a fixed seed, or that of the variable `PROPERTY_SEED`. */

import fc from "fast-check";

fc.configureGlobal({ seed: Number(process.env["PROPERTY_SEED"] ?? 1) });
