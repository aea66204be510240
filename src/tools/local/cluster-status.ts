/** Reads `/v1/cluster` of a running cluster. */

export interface ClusterStatus {
  /** The leader that the responding nodes know. */
  readonly leader: string | null;
  readonly term: number | null;
  readonly nodes: readonly {
    readonly id: string;
    readonly member: "voter" | "learner";
    readonly reachable: boolean;
    /** Why the node is unreachable, or not a member. */
    readonly reason?: string;
    /** Missing if the node is unreachable, like `log`. */
    readonly standing?: string;
    readonly log?: { readonly commit_index: number; readonly applied_index: number };
  }[];
}

export async function readClusterStatus(url: URL, headers: Record<string, string> = {}): Promise<ClusterStatus> {
  const response = await fetch(new URL("/v1/cluster", url), { headers });
  if (!response.ok) throw new Error(`/v1/cluster returned ${response.status}: ${await response.text()}`);
  return response.json<ClusterStatus>();
}
