/** The version of the running code. */

/** That of package.json, which the compiled package can't import. A test compares the two. */
export const packageVersion = "0.11.0";

/** @param deployed Cloudflare's version metadata, which distinguishes two deploys of one package */
export function versionOf(deployed: { readonly id: string } | undefined): string {
  return typeof deployed?.id === "string" ? `${packageVersion}+${deployed.id.slice(0, 8)}` : packageVersion;
}
