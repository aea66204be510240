/** `node scripts/conformance-grpc.ts`: runs unchanged clients of etcd against `raftctl grpc-proxy` and a local cluster. */

import { resolve } from "node:path";
import { parseArgs } from "node:util";
import { etcd3Suite } from "./grpc-conformance/etcd3.ts";
import { etcdctlSuite, outageSuite } from "./grpc-conformance/etcdctl.ts";
import { apiServerSuite, controllersSuite } from "./grpc-conformance/kubernetes.ts";
import { endPrograms } from "./grpc-conformance/program.ts";
import { speedSuite } from "./grpc-conformance/speed.ts";
import { Stage } from "./grpc-conformance/stage.ts";
import type { Check, Suite } from "./grpc-conformance/suite.ts";
import { projectPath } from "../test/harness/deployment.ts";
import { useNextFormats } from "../test/harness/next-formats.ts";
import { formatTally, skippedExitCode } from "./lib/tally.ts";

const usage = `node scripts/conformance-grpc.ts [etcd3] [etcdctl] [outage] [kube-apiserver] [kube-controller-manager] [options]

  Runs the named suites, or all whose clients are installed. All servers listen on 127.0.0.1.

  --network       follow the rules of Cloudflare's network, as npm start -- --network does
  --restored      first restore keys of another group, which raises the revisions to 16 digits
  --next          write the stored forms of the next release
  --speed         measure the proxy beside the JSON API and etcd instead; takes a quiet machine
  --raftctl FILE  the program under test (dist/raftctl.cjs)

  etcdctl is on PATH or in the variable ETCDCTL. The programs of Kubernetes and etcd are on PATH.`;

const suites: Readonly<Record<string, Suite>> = {
  etcd3: etcd3Suite,
  etcdctl: etcdctlSuite,
  outage: outageSuite,
  "kube-apiserver": apiServerSuite,
  "kube-controller-manager": controllersSuite,
};

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    network: { type: "boolean", default: false },
    restored: { type: "boolean", default: false },
    speed: { type: "boolean", default: false },
    raftctl: { type: "string", default: resolve(projectPath, "dist/raftctl.cjs") },
    next: { type: "boolean", default: false },
    help: { type: "boolean", default: false },
  },
});
if (values.help || positionals.some((name) => values.speed || !Object.hasOwn(suites, name))) {
  console.log(usage);
  process.exit(values.help ? 0 : 2);
}

if (values.next) useNextFormats();
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) process.once(signal, () => process.exit(1));
const tally = { passed: 0, failed: 0 };
const named = Object.entries(suites).filter(([name]) => positionals.length === 0 || positionals.includes(name));
let started: Stage | undefined;
for (const [name, suite] of values.speed ? [["speed", speedSuite] as const] : named) {
  if (suite.hint === undefined) await runSuite(name, suite);
  else console.log(`skipped  ${name}: ${suite.hint}`);
}
await started?.cluster.stop();
console.log(formatTally(tally));
process.exit(tally.failed > 0 ? 1 : tally.passed > 0 ? 0 : skippedExitCode);

async function runSuite(name: string, suite: Suite): Promise<void> {
  if (started === undefined) {
    started = await Stage.start(resolve(values.raftctl), values.network);
    if (values.restored) await started.restoreFromOtherGroup();
  }
  const check: Check = async (title, action) => {
    const startMs = performance.now();
    const failure = await action().then(() => undefined, String);
    tally[failure === undefined ? "passed" : "failed"] += 1;
    const seconds = ((performance.now() - startMs) / 1000).toFixed(1);
    console.log(`${failure === undefined ? "holds" : "✗    "}    ${name}: ${title} (${seconds} s)`);
    if (failure !== undefined) console.log(failure.slice(0, 3000));
    return failure === undefined;
  };
  await suite
    .run(started, check)
    .catch((error: unknown) => check("runs to its end", () => Promise.reject(new Error(String(error)))));
  await endPrograms();
}
