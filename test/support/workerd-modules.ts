/** Lets the tests in Node.js import the product, which imports `cloudflare:workers`. */

import { provideWorkerdModules } from "../fuzz/workerd-modules.ts";
import { removeChosenGuard } from "./guard-mutants.ts";

provideWorkerdModules();
removeChosenGuard();
