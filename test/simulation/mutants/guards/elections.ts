/** The rules that keep an election short, each with the test that needs it. */

import type { Guard } from "../guard-mutants.ts";

const [votes, scenes] = ["vote-handler", "lost-writes"];
const [lost, search] = ["lost-voter", "restart-search"];

export const guards: Readonly<Record<string, Guard>> = {
  "restarted leader with a shorter log": [
    votes,
    "!this.raft.log.isUpToDate(lastLogIndex, lastLogTerm) ||",
    "",
    "raft/restart",
    "an entry which it has lost",
  ],
  "restarted leader of a young term": [
    votes,
    "|| role.refusesVote(from, nowMs);",
    ";",
    "raft/restart",
    "only just elected",
  ],
  "election without the timer": [votes, 'raft.leaderFailed(nowMs, "restart");', "", scenes, "is replaced"],
  "support for a better candidate": [votes, "&& this.supportedTerm !== term", "", lost, "has given way"],
  "overtaken pre-vote": [votes, "if (this.isOvertaken(request, nowMs)) return;", "", search, "is overtaken"],
  "retry beside a silent voter": [
    "raft/elections",
    "if (candidate.isStalled)",
    "if (false)",
    search,
    "split the votes of",
  ],
  "wait for a responsive voter": ["candidate", "this.responsive.add(from);", ";", lost, "waits after a refusal"],
  "retries without a known rival": [
    "raft/elections",
    "maxRetries : maxBlindRetries",
    "maxRetries : 4",
    search,
    "distant",
  ],
  "retry for a known rival": ["raft/elections", "this.challenged = current;", "", lost, "only twice"],
  "wait for a rival": ["raft/elections", "current.responsive.add(request.from);", "", lost, "about to win"],
  "awaited former leader": ["raft/elections", "comeback.isAwaited = true;", "", search, "its young leader"],
  "first cause of an election": ["raft/elections", "transfer || !this.hasCampaigned", "true", lost, "the first cause"],
};
