/** Environment variables that disable telemetry, banners and log files of Wrangler and similar tools. */

import { resolve } from "node:path";
import { projectPath } from "./deployment.ts";

export const quietEnvironment: Readonly<Record<string, string>> = {
  CF_SEND_TELEMETRY: "false",
  CLOUDFLARE_CF_FETCH_ENABLED: "false",
  DO_NOT_TRACK: "1",
  WRANGLER_HIDE_BANNER: "true",
  WRANGLER_LOG_PATH: resolve(projectPath, ".wrangler/logs"),
  WRANGLER_SEND_ERROR_REPORTS: "false",
  WRANGLER_SEND_METRICS: "false",
  X_LOCAL_EXPLORER: "false",
  X_LOCAL_OBSERVABILITY: "false",
};
