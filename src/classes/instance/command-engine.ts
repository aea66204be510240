/**
 * The engine of a class that extends `Replicated`: each call is one command.
 *
 * It changes neither the storage nor the sockets.
 */

import type { Engine, EngineKind } from "../engine.ts";
import { ClassCode } from "./class-code.ts";

export const commandEngine: EngineKind<Engine> = {
  start: ({ definition, access }) => ({
    code: new ClassCode(definition, access),
    refused: (error) => access.refused(error),
  }),
};
