/** `npm start`: runs a local cluster until Ctrl-C. */

import { labPath } from "../src/deployment/admin-routes/console.ts";
import { emulate } from "../src/tools/local/emulate.ts";
import { type Project, readSecret } from "../src/tools/local/project.ts";
import { serve } from "../src/tools/local/serve.ts";
import { messageOf, print } from "../src/tools/local/start-messages.ts";
import { parseStartFlags, readStartOptions, startUsage, UsageError } from "../src/tools/local/start-options.ts";
import { deploymentPath, projectPath, readDeployment } from "../test/harness/deployment.ts";

try {
  const flags = parseStartFlags(process.argv.slice(2));
  if (flags.help === true) console.log(startUsage);
  else {
    const options = readStartOptions(flags, projectPath);
    const token = options.token ?? readSecret(deploymentPath, "API_TOKEN") ?? readDeployment().token;
    if (token === "") print("Warning: API_TOKEN is empty, so this cluster serves every caller on this machine.");
    const url = await serve({ ...options, token }, async () => await emulate(await readProject(), options), {
      labPath,
    });
    if (flags.grpc === true) await serveGrpc(url, options.port === 0 ? 0 : 2379);
  }
} catch (error) {
  console.error(`npm start: ${messageOf(error)}`);
  process.exit(error instanceof UsageError ? 2 : 1);
}

/** The console's bundler takes time to load, and a wrong option does not need it. */
async function readProject(): Promise<Project> {
  const { readOwnProject } = await import("../test/harness/local-cluster.ts");
  return await readOwnProject({ withConsole: true });
}

/** The proxy has no token, so its clients need the same credentials as all others. */
async function serveGrpc({ origin }: URL, port: number): Promise<void> {
  const { startGrpcProxy } = await import("../src/tools/cli/grpc/proxy.ts");
  const proxy = await startGrpcProxy({ url: origin, listen: `127.0.0.1:${port}`, onProblem: print });
  print(`  For etcd's gRPC clients: etcdctl --endpoints ${new URL(proxy.url).host} get greeting\n`);
}
