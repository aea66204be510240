/** The smallest project of each framework that runs on Workers, as it is before `raftctl add`. */

export interface Framework {
  /** The heading of its section in docs/start/frameworks.md. */
  readonly title: string;
  readonly dependencies: Readonly<Record<string, string>>;
  /** The dev server takes its port as a further argument. */
  readonly scripts: { readonly dev: string; readonly build: string };
  readonly wrangler: object;
  readonly files: Readonly<Record<string, string>>;
}

export const outputFolders = [".wrangler", "build", "dist", ".svelte-kit", ".output", ".open-next"];

const react = { react: "19.3.1", "react-dom": "19.3.1" };
const vite = { vite: "8.4.6" };
const cloudflareVite = { ...vite, "@cloudflare/vite-plugin": "1.72.0" };
const viteScripts = { dev: "vite dev --host 127.0.0.1", build: "vite build" };

export const frameworks: Readonly<Record<string, Framework>> = {
  "react-router": {
    title: "React Router",
    dependencies: {
      ...react,
      ...cloudflareVite,
      "react-router": "8.5.5",
      "@react-router/dev": "8.5.5",
      isbot: "5.2.5",
    },
    scripts: { dev: "react-router dev --host 127.0.0.1", build: "react-router build" },
    wrangler: { main: "workers/app.ts" },
    files: {
      "vite.config.ts": `import { cloudflare } from "@cloudflare/vite-plugin";
import { reactRouter } from "@react-router/dev/vite";
export default { plugins: [cloudflare({ viteEnvironment: { name: "ssr" }, inspectorPort: false }), reactRouter()] };`,
      "workers/app.ts": `import { createRequestHandler } from "react-router";
const handle = createRequestHandler(() => import("virtual:react-router/server-build"), import.meta.env.MODE);
export default { fetch: (request: Request) => handle(request) };`,
      "app/root.tsx": `export { Outlet as default } from "react-router";`,
      "app/routes.ts": `export default [{ path: "greeting", file: "routes/greeting.ts" }];`,
    },
  },
  astro: {
    title: "Astro",
    dependencies: { astro: "7.5.3", "@astrojs/cloudflare": "14.4.4" },
    scripts: { dev: "astro dev --ignore-lock --host 127.0.0.1", build: "astro build" },
    wrangler: { main: "@astrojs/cloudflare/entrypoints/server", assets: { binding: "ASSETS", directory: "dist" } },
    files: {
      "astro.config.mjs": `import cloudflare from "@astrojs/cloudflare";
export default { adapter: cloudflare({ inspectorPort: false }), devToolbar: { enabled: false } };`,
    },
  },
  sveltekit: {
    title: "SvelteKit",
    dependencies: {
      ...vite,
      svelte: "5.64.0",
      "@sveltejs/kit": "3.7.0",
      "@sveltejs/adapter-cloudflare": "8.0.4",
      "@sveltejs/vite-plugin-svelte": "7.4.0",
    },
    scripts: viteScripts,
    wrangler: {
      main: ".svelte-kit/cloudflare/_worker.js",
      assets: { binding: "ASSETS", directory: ".svelte-kit/cloudflare" },
    },
    files: {
      "vite.config.ts": `import adapter from "@sveltejs/adapter-cloudflare";
import { sveltekit } from "@sveltejs/kit/vite";
export default { plugins: [sveltekit({ adapter: adapter() })] };`,
      "src/app.html": "<html><head>%sveltekit.head%</head><body><div>%sveltekit.body%</div></body></html>",
    },
  },
  nuxt: {
    title: "Nuxt",
    dependencies: { nuxt: "4.7.1" },
    scripts: { dev: "nuxt dev --host 127.0.0.1", build: "nuxt build" },
    wrangler: { main: ".output/server/index.mjs", assets: { binding: "ASSETS", directory: ".output/public" } },
    files: { "app/app.vue": "<template><p>Shop</p></template>", ".nuxtrc": "devtools.enabled=false" },
  },
  "tanstack-start": {
    title: "TanStack Start",
    dependencies: {
      ...react,
      ...cloudflareVite,
      "@tanstack/react-start": "1.170.1",
      "@tanstack/react-router": "1.171.0",
      "@vitejs/plugin-react": "6.4.0",
    },
    scripts: viteScripts,
    wrangler: { main: "@tanstack/react-start/server-entry" },
    files: {
      "vite.config.ts": `import { cloudflare } from "@cloudflare/vite-plugin";
import { tanstackStart } from "@tanstack/react-start/plugin/vite";
import react from "@vitejs/plugin-react";
export default { plugins: [cloudflare({ viteEnvironment: { name: "ssr" }, inspectorPort: false }), tanstackStart(), react()] };`,
      "src/router.ts": `import { createRouter } from "@tanstack/react-router";
import { routeTree } from "./routeTree.gen.ts";
export const getRouter = () => createRouter({ routeTree });`,
      "src/routes/__root.tsx": `import { createRootRoute } from "@tanstack/react-router";
export const Route = createRootRoute();`,
    },
  },
  next: {
    title: "Next.js with OpenNext",
    dependencies: {
      ...react,
      next: "16.5.3",
      "@opennextjs/cloudflare": "1.20.18",
      typescript: "5.9.3",
      "@types/node": "24.19.2",
      "@types/react": "19.2.7",
    },
    scripts: { dev: "next dev --hostname 127.0.0.1", build: "opennextjs-cloudflare build" },
    wrangler: { main: ".open-next/worker.js", assets: { binding: "ASSETS", directory: ".open-next/assets" } },
    files: {
      "next.config.mjs": `import { initOpenNextCloudflareForDev } from "@opennextjs/cloudflare";
initOpenNextCloudflareForDev();
export default {};`,
      "open-next.config.ts": `import { defineCloudflareConfig } from "@opennextjs/cloudflare";
export default { ...defineCloudflareConfig(), buildCommand: "pnpm exec wrangler types --env-interface CloudflareEnv && pnpm exec next build" };`,
    },
  },
};

/** Returns the text of each file of the project by its path. */
export function filesOf(name: string, { dependencies, scripts, wrangler, files }: Framework): Record<string, string> {
  const manifest = {
    name,
    private: true,
    type: "module",
    scripts,
    dependencies: { ...dependencies, wrangler: "4.173.1" },
  };
  const config = { name, compatibility_date: "2026-10-01", compatibility_flags: ["nodejs_compat"], ...wrangler };
  return {
    "package.json": JSON.stringify(manifest, null, 2),
    "wrangler.jsonc": JSON.stringify(config, null, 2),
    ".gitignore": ["node_modules", ...outputFolders].join("\n"),
    ...files,
  };
}
