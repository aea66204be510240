/** `npm start`: runs a local cluster until Ctrl-C. */

import type { Project } from "../src/local/project.ts";
import { serve } from "../src/local/serve.ts";
import { messageOf } from "../src/local/start-messages.ts";
import { parseStartFlags, readStartOptions, startUsage, UsageError } from "../src/local/start-options.ts";
import { projectPath, readDeployment } from "./lib/deployment.ts";

try {
  const flags = parseStartFlags(process.argv.slice(2));
  if (flags.help === true) console.log(startUsage);
  else {
    const options = readStartOptions(flags, projectPath);
    await serve({ ...options, token: options.token ?? readDeployment().token }, readProject);
  }
} catch (error) {
  console.error(`npm start: ${messageOf(error)}`);
  process.exit(error instanceof UsageError ? 2 : 1);
}

/** The console's bundler takes time to load, and a wrong option does not need it. */
async function readProject(): Promise<Project> {
  const { readOwnProject } = await import("./lib/local-cluster.ts");
  return await readOwnProject({ withConsole: true });
}
