/** Gives all property-based tests a fixed seed, or that of the variable `PROPERTY_SEED`. */

import { configureGlobal } from "fast-check";

configureGlobal({ seed: Number(process.env["PROPERTY_SEED"] ?? 1) });
