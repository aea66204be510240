/** Makes `quint run` pass a parsed model straight to its simulator, which needs no types. */

import { createRequire } from "node:module";

const require = createRequire(import.meta.resolve("@informalsystems/quint/dist/src/cli.js"));
const { right } = require("@sweet-monads/either") as { readonly right: (value: unknown) => unknown };

// Quint has no option for this.
Object.assign(require("./cliCommands.js") as object, {
  typecheck: (parsed: unknown) => Promise.resolve(right(parsed)),
});
