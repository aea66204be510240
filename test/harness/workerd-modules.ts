/** Lets the tests in Node.js import the product, which imports `cloudflare:workers`. */

import { provideWorkerdModules } from "../simulation/fuzz/workerd-modules.ts";
import { removeChosenGuard } from "../simulation/mutants/guard-mutants.ts";

provideWorkerdModules();
removeChosenGuard();
