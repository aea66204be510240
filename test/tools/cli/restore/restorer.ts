/** Runs `raftctl restore` or `import` against a Worker behind a proxy that limits requests. */

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { onTestFinished, vi } from "vitest";
import { exitCodeOf, PartlyDone } from "../../../../src/tools/cli/exit.ts";
import { createProgram } from "../../../../src/tools/cli/program.ts";
import { Output } from "../../../../src/tools/cli/terminal/output.ts";
import { TestWorker } from "../../../group/test-worker.ts";

export class Restorer {
  readonly worker = new TestWorker();
  /** Called before each request. It can respond in place of the Worker. */
  intercept: (query: URLSearchParams) => Promise<Response | undefined> = async () => undefined;

  restore(file: string | Uint8Array, ...options: string[]): Promise<{ code: number; said: string }> {
    return this.run("restore", file, ...options);
  }

  /** Returns the exit code, and all lines, notes and errors. */
  async run(command: string, file: string | Uint8Array, ...options: string[]): Promise<{ code: number; said: string }> {
    const folder = mkdtempSync(join(tmpdir(), "raftctl-"));
    onTestFinished(() => {
      rmSync(folder, { recursive: true });
      vi.unstubAllGlobals();
      vi.restoreAllMocks();
    });
    const path = join(folder, "dump");
    writeFileSync(path, file);
    vi.stubGlobal("fetch", async (url: string, { body, method = "GET", headers = {} }: RequestInit) => {
      const bytes = await new Response(body).arrayBuffer();
      if (bytes.byteLength > 1024 * 1024) return new Response("too large", { status: 413 });
      return (
        (await this.intercept(new URL(url).searchParams)) ??
        (await this.worker.send(method, url, { headers, ...(method !== "GET" && { body: bytes }) }))
      );
    });
    let [code, said] = [0, ""];
    vi.spyOn(Output.prototype, "line").mockImplementation(async (text) => void (said += `${text}\n`));
    vi.spyOn(Output.prototype, "json").mockImplementation(async (json) => void (said += JSON.stringify(json)));
    vi.spyOn(Output.prototype, "note").mockImplementation((text) => void (said += `${text}\n`));
    await createProgram()
      .parseAsync([command, path, "--url", "http://localhost", "--token", "t", "--group", "default", ...options], {
        from: "user",
      })
      .catch((error: unknown) => {
        code = exitCodeOf(error);
        said += `${String(error)} ${error instanceof PartlyDone ? error.hint : ""}`;
      });
    return { code, said };
  }

  async get(path: string): Promise<string> {
    return await (await this.worker.send("GET", `/v1/${path}`)).text();
  }

  /** Returns the revision of the write. */
  async put(key: string, body = "x"): Promise<number> {
    return (await (await this.worker.send("PUT", `/v1/kv/${key}`, { body })).json<{ revision: number }>()).revision;
  }

  async keys(): Promise<{ key: string; value: string; version: number; lease?: string; ttl_ms?: number }[]> {
    return (await this.get("export"))
      .trim()
      .split("\n")
      .slice(1, -1)
      .map((line) => JSON.parse(line) as never);
  }
}
