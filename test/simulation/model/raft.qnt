// A model of the protocol in src/raft: elections with pre-votes, replication, membership changes that are in force once
// they
// are applied, reads confirmed by rounds, and quiescent groups. `node scripts/model.ts` samples it, checks the invariants at
// the end,
// and replays the traces with the real core.
//
// A step is a turn of one node: it handles a message or a request, and applies and stores all consequences before it
// sends
// anything, as src/node/turn/driver.ts does. So a crash is a restart between two steps.
// The network keeps messages for any time, in no order, and may deliver one many times.
//
// A follower never votes for the leader that it has followed, as if that had always led for a short time only.
// Left out: snapshots and compaction, transfers of leadership, joint configurations, leases, and optimizations (which
// appends
// a leader sends, and when). An append may contain any true part of a leader's log.
module raft {
  // ── Values ─────────────────────────────────────────────────────────────────────────────────────────────────────────

  type Node = str

  // The value for no node.
  pure val noNode = ""

  type Change = AddVoter(Node) | AddLearner(Node) | Remove(Node)
  type Content = Noop | Command(int) | Configure(Change)
  type Entry = { term: int, content: Content }
  type Members = { voters: Set[Node], learners: Set[Node] }

  type Role = Follower | PreCandidate | Candidate | Leader

  // A read, and the follower that requested it: `noNode` for the leader's own.
  type Asked = { follower: Node, context: int }
  type Round = { number: int, index: int, reads: Set[Asked] }
  type Read = { context: int, index: int }

  type Message =
    | RequestVote({ from: Node, to: Node, term: int, preVote: bool, lastIndex: int, lastTerm: int, commit: int, commitTerm: int })
    | VoteReply({ from: Node, to: Node, term: int, preVote: bool, granted: bool, commit: int, commitTerm: int })
    | Append({ from: Node, to: Node, term: int, prevIndex: int, prevTerm: int, entries: List[Entry], commit: int, round: int })
    | AppendReply({ from: Node, to: Node, term: int, accepted: bool, index: int, round: int })
    | Heartbeat({ from: Node, to: Node, term: int, commit: int, round: int, quiesce: bool })
    | HeartbeatReply({ from: Node, to: Node, term: int, round: int, quiesced: bool })
    | ReadRequest({ from: Node, to: Node, term: int, context: int })
    | ReadReply({ from: Node, to: Node, term: int, context: int, index: int })

  type NodeState = {
    id: Node,
    // Durable, including whether the node is quiescent.
    term: int,
    vote: Node,
    log: List[Entry],
    applied: int,
    // Fields of every role.
    role: Role,
    leader: Node,
    commit: int,
    // Confirmed reads that wait until their index is applied.
    confirmed: Set[Read],
    // How often it has let a campaign go first, since its last vote or contact with a leader.
    yields: int,
    // The term of the last pre-vote that it has granted.
    supported: int,
    // Fields of a follower.
    // It has recently heard from its leader, and refuses to elect another.
    sticky: bool,
    // It has been a follower in this term since its start, so it does not know how long its leader has led.
    isNew: bool,
    resting: bool,
    // The round in which it became quiescent.
    restingSince: int,
    newestRound: int,
    asked: Set[int],
    // Fields of a candidate: the nodes that granted their votes, and those that refused.
    granted: Set[Node],
    refused: Set[Node],
    // Its rivals, and the voters that have replied to the pre-vote before this election.
    responsive: Set[Node],
    // A peer has granted its vote, or its own campaign can't get this node's.
    isAwaited: bool,
    // This is the first pre-vote of a node that may have led until its restart.
    isComeback: bool,
    // A rival in this term goes first.
    isOutranked: bool,
    // Fields of a leader.
    matched: Node -> int,
    acked: Node -> int,
    // The peers that responded since the last quorum check.
    active: Set[Node],
    round: int,
    waiting: Set[Asked],
    rounds: List[Round],
    heartbeatDue: bool,
    // The leader accepts no change before this index is applied.
    pendingChange: int,
    // A pending change removes this leader's vote, and no entry may follow it.
    departing: bool,
    // The number of heartbeats since the last request.
    calm: int,
    // The round since which the leader asks its peers to become quiescent; 0 if it does not.
    askedRest: int,
    restingPeers: Set[Node],
    // The number of quorum checks.
    checks: int,
  }

  // A node after a step, and the messages that it sent.
  type Turn = { node: NodeState, out: Set[Message] }

  // ── Bounds of the samples ──────────────────────────────────────────────────────────────────────────────────────────

  pure val nodeIds: Set[Node] = Set("n1", "n2", "n3", "n4")
  pure val firstMembers: Members = { voters: Set("n1", "n2", "n3"), learners: Set() }
  pure val maxTerm = 6
  pure val maxLog = 9
  pure val maxReads = 6
  // A leader makes its group quiescent after this many heartbeats without a request.
  pure val calmEnough = 1

  // ── The log ────────────────────────────────────────────────────────────────────────────────────────────────────────

  pure def termAt(log: List[Entry], index: int): int =
    if (index >= 1 and index <= log.length()) log[index - 1].term else 0

  pure def lastTerm(log: List[Entry]): int = termAt(log, log.length())

  pure def hasTerm(log: List[Entry], index: int, term: int): bool =
    if (index == 0) term == 0 else index <= log.length() and termAt(log, index) == term

  // The entries `first..last`.
  pure def entriesOf(log: List[Entry], first: int, last: int): List[Entry] =
    if (last < first) [] else log.slice(first - 1, last)

  pure def indexes(first: int, last: int): List[int] = if (last < first) [] else range(first, last + 1)

  pure def isUpToDate(log: List[Entry], otherIndex: int, otherTerm: int): bool =
    otherTerm > lastTerm(log) or (otherTerm == lastTerm(log) and otherIndex >= log.length())

  // Only a conflict truncates the log (Raft paper, figure 2).
  pure def merge(log: List[Entry], prevIndex: int, entries: List[Entry]): List[Entry] = {
    val conflict = indexes(1, entries.length()).select(at => not(hasTerm(log, prevIndex + at, entries[at - 1].term)))
    if (conflict.length() == 0) log
    else entriesOf(log, 1, prevIndex + conflict[0] - 1).concat(entriesOf(entries, conflict[0], entries.length()))
  }

  // ── Members ────────────────────────────────────────────────────────────────────────────────────────────────────────

  pure def changed(members: Members, change: Change): Members = match change {
    | AddVoter(id) => { voters: members.voters.union(Set(id)), learners: members.learners.exclude(Set(id)) }
    | AddLearner(id) => { voters: members.voters.exclude(Set(id)), learners: members.learners.union(Set(id)) }
    | Remove(id) => { voters: members.voters.exclude(Set(id)), learners: members.learners.exclude(Set(id)) }
  }

  pure def changedBy(members: Members, entry: Entry): Members = match entry.content {
    | Configure(change) => changed(members, change)
    | _ => members
  }

  pure def isChange(entry: Entry): bool = match entry.content {
    | Configure(_) => true
    | _ => false
  }

  // The configuration that is in force once the log is applied up to an index.
  pure def membersAt(log: List[Entry], index: int): Members =
    entriesOf(log, 1, index).foldl(firstMembers, (members, entry) => changedBy(members, entry))

  pure def membersOf(node: NodeState): Members = membersAt(node.log, node.applied)
  pure def allMembers(members: Members): Set[Node] = members.voters.union(members.learners)
  pure def peersOf(node: NodeState): Set[Node] = allMembers(membersOf(node)).exclude(Set(node.id))
  pure def isVoter(node: NodeState): bool = membersOf(node).voters.contains(node.id)

  pure def isMajority(some: Set[Node], voters: Set[Node]): bool =
    2 * some.intersect(voters).size() > voters.size()

  // The highest of `values` that a majority of the voters has reached.
  pure def majorityReached(voters: Set[Node], reached: Node -> int): int =
    voters.map(voter => reached.get(voter))
      .filter(value => isMajority(voters.filter(voter => reached.get(voter) >= value), voters))
      .fold(0, (most, value) => if (value > most) value else most)

  // ── Changes of role ────────────────────────────────────────────────────────────────────────────────────────────────

  pure val zeros: Node -> int = nodeIds.mapBy(_ => 0)

  pure def fresh(node: NodeState): NodeState = {
    ...node,
    role: Follower, leader: noNode, sticky: false, resting: false, restingSince: 0, newestRound: 0, asked: Set(),
    granted: Set(), refused: Set(), matched: zeros, acked: zeros, active: Set(), round: 0, waiting: Set(), rounds: [],
    heartbeatDue: false, pendingChange: 0, departing: false, calm: 0, askedRest: 0, restingPeers: Set(), checks: 0,
    isNew: false, isComeback: false, isOutranked: false, responsive: Set(), isAwaited: false,
  }

  pure def enterTerm(node: NodeState, term: int): NodeState =
    if (term > node.term) { ...node, term: term, vote: noNode } else node

  pure def becomeFollower(node: NodeState, term: int, leader: Node): NodeState =
    { ...fresh(enterTerm(node, term)), leader: leader }

  pure def silent(node: NodeState): Turn = { node: node, out: Set() }
  pure def saying(node: NodeState, message: Message): Turn = { node: node, out: Set(message) }
  pure def alsoSaying(turn: Turn, out: Set[Message]): Turn = { ...turn, out: turn.out.union(out) }

  // ── Elections ──────────────────────────────────────────────────────────────────────────────────────────────────────

  pure def voteRequestsTo(node: NodeState, voters: Set[Node]): Set[Message] = {
    val preVote = node.role == PreCandidate
    voters.exclude(Set(node.id)).map(peer => RequestVote({
      from: node.id, to: peer, term: if (preVote) node.term + 1 else node.term, preVote: preVote,
      lastIndex: node.log.length(), lastTerm: lastTerm(node.log),
      commit: node.commit, commitTerm: termAt(node.log, node.commit),
    }))
  }

  pure def voteRequests(node: NodeState): Set[Message] = voteRequestsTo(node, membersOf(node).voters)

  pure def runFor(node: NodeState, role: Role): NodeState = { ...fresh(node), role: role, granted: Set(node.id) }

  // Starts an election in the next term. The node votes for itself.
  pure def elect(node: NodeState): Turn = {
    val later = enterTerm(node, node.term + 1)
    val candidate = { ...runFor({ ...later, vote: node.id }, Candidate), responsive: node.granted.union(node.refused) }
    { node: candidate, out: voteRequests(candidate) }
  }

  pure def hasWon(node: NodeState): bool = isMajority(node.granted, membersOf(node).voters)
  pure def hasLost(node: NodeState): bool = {
    val voters = membersOf(node).voters
    2 * (voters.size() - node.refused.intersect(voters).size()) <= voters.size()
  }

  // A voter has refused, and only voters that may be down have not replied.
  pure def isStalled(node: NodeState): bool =
    node.refused.size() > 0 and node.responsive.subseteq(node.granted.union(node.refused))

  pure def mayHaveLed(node: NodeState): bool =
    node.isNew and not(node.resting) and node.leader == noNode and node.vote == node.id

  pure def askPreVotes(node: NodeState): Turn = {
    val candidate = { ...runFor(node, PreCandidate), isComeback: mayHaveLed(node) }
    { node: candidate, out: voteRequests(candidate) }
  }

  pure def mayCampaign(node: NodeState): bool =
    isVoter(node) and entriesOf(node.log, node.applied + 1, node.commit).select(entry => isChange(entry)).length() == 0

  // The best candidate tries again, because the votes may be split. A former leader that a peer waits for asks those again that have refused.
  pure def lose(node: NodeState): Turn = {
    val follower = becomeFollower(node, node.term, noNode)
    val again = node.refused.intersect(membersOf(node).voters)
    if (node.isComeback and node.isAwaited)
      { node: { ...node, refused: node.refused.exclude(again) }, out: voteRequestsTo(node, again) }
    else if (node.isComeback) silent(node)
    else if (node.role == PreCandidate or node.isOutranked) silent(if (hasLost(node)) follower else node)
    else if (mayCampaign(node)) askPreVotes({ ...follower, yields: 0 })
    else silent({ ...follower, yields: 0 })
  }

  // Evaluates the votes so far. The only voter wins both elections at once.
  pure def settleElection(turn: Turn): Turn = {
    val node = turn.node
    if (node.role == PreCandidate and hasWon(node)) {
      val elected = elect(node).alsoSaying(turn.out)
      if (hasWon(elected.node)) { ...elected, node: lead(elected.node) } else elected
    }
    else if (node.role == Candidate and hasWon(node)) { ...turn, node: lead(node) }
    else if ((node.role == PreCandidate or node.role == Candidate) and (hasLost(node) or isStalled(node)))
      lose(node).alsoSaying(turn.out)
    else turn
  }

  pure def campaign(node: NodeState): Turn = settleElection(askPreVotes(node))

  // ── The leader ─────────────────────────────────────────────────────────────────────────────────────────────────────

  // Returns whether a pending change removes the leader's vote while every vote may be needed.
  pure def isDeparting(node: NodeState): bool =
    entriesOf(node.log, node.applied + 1, node.log.length()).foldl(
      { members: membersOf(node), departing: false },
      (so, entry) => if (not(isChange(entry))) so else {
        val after = changedBy(so.members, entry)
        val lost = not(after.voters.contains(node.id)) and so.members.voters.size() % 2 == 0
        { members: after, departing: so.departing or lost }
      }
    ).departing

  pure def awaitChanges(node: NodeState): NodeState =
    { ...node, pendingChange: node.log.length(), departing: isDeparting(node) }

  pure def accept(node: NodeState, content: Content): NodeState =
    commitCounted({ ...node, log: node.log.append({ term: node.term, content: content }) })

  pure def lead(node: NodeState): NodeState = {
    val leader = awaitChanges({ ...fresh(node), role: Leader, leader: node.id, active: peersOf(node) })
    accept(leader, Noop)
  }

  // Commits the entries of this term that a majority stores (Raft paper, section 5.4.2).
  pure def commitCounted(node: NodeState): NodeState = {
    val reached = majorityReached(membersOf(node).voters, node.matched.set(node.id, node.log.length()))
    if (reached > node.commit and termAt(node.log, reached) == node.term) { ...node, commit: reached } else node
  }

  pure def mayRead(node: NodeState): bool = termAt(node.log, node.commit) == node.term
  pure def readsIn(rounds: List[Round]): bool = rounds.select(round => round.reads.size() > 0).length() > 0

  // Returns whether no message is pending and every peer has all entries.
  pure def isSettled(node: NodeState): bool = and {
    node.applied == node.log.length(),
    node.waiting.size() == 0,
    not(readsIn(node.rounds)),
    peersOf(node).forall(peer => node.matched.get(peer) == node.log.length()),
  }

  // Handles a new request: a quiescent leader becomes active again, and counts no earlier reply for its quorum.
  pure def wakeLeader(node: NodeState): NodeState = {
    ...node,
    calm: 0, askedRest: 0, restingPeers: Set(), resting: false,
    heartbeatDue: node.heartbeatDue or node.askedRest > 0,
    active: if (node.resting) Set() else node.active,
  }

  pure def restWithPeers(node: NodeState): NodeState = {
    val unanimous = peersOf(node).forall(peer => node.restingPeers.contains(peer))
    val enough = isMajority(node.restingPeers.union(Set(node.id)), membersOf(node).voters)
    if (node.askedRest > 0 and not(node.resting) and unanimous and enough and isSettled(node))
      { ...node, resting: true, heartbeatDue: false }
    else node
  }

  pure def answerRead(turn: Turn, asked: Asked, index: int): Turn =
    if (asked.follower == noNode)
      { ...turn, node: { ...turn.node, confirmed: turn.node.confirmed.union(Set({ context: asked.context, index: index })) } }
    else turn.alsoSaying(Set(ReadReply({
      from: turn.node.id, to: asked.follower, term: turn.node.term, context: asked.context, index: index,
    })))

  // Serves the reads of all rounds that a majority has acknowledged.
  pure def confirmReads(turn: Turn): Turn = {
    val node = turn.node
    val reached = majorityReached(membersOf(node).voters, node.acked.set(node.id, node.round))
    val confirmed = node.rounds.select(round => round.number <= reached)
    val left = { ...turn, node: { ...node, rounds: node.rounds.select(round => round.number > reached) } }
    confirmed.foldl(left, (so, round) => round.reads.fold(so, (now, read) => answerRead(now, read, round.index)))
  }

  pure def heartbeats(node: NodeState): Set[Message] = peersOf(node).map(peer => Heartbeat({
    from: node.id, to: peer, term: node.term, round: node.round, quiesce: node.askedRest > 0,
    commit: if (node.matched.get(peer) < node.commit) node.matched.get(peer) else node.commit,
  }))

  // A heartbeat starts a round. Reads start one, too, unless a round with reads is pending.
  pure def emitLeader(turn: Turn): Turn = {
    val node = turn.node
    val reading = mayRead(node) and node.waiting.size() > 0 and not(readsIn(node.rounds))
    if (not(node.heartbeatDue) and not(reading)) turn
    else {
      val number = node.round + 1
      val begun = {
        ...node,
        round: number,
        rounds: node.rounds.append({
          number: number,
          index: if (mayRead(node)) node.commit else 0,
          reads: if (mayRead(node)) node.waiting else Set(),
        }),
        waiting: if (mayRead(node)) Set() else node.waiting,
      }
      val asks = isSettled(begun) and begun.askedRest == 0 and begun.calm >= calmEnough
      val asking = { ...begun, askedRest: if (asks) number else begun.askedRest, heartbeatDue: false }
      val confirmed = confirmReads({ node: asking, out: turn.out.union(heartbeats(asking)) })
      { ...confirmed, node: restWithPeers(confirmed.node) }
    }
  }

  // ── The end of a turn ──────────────────────────────────────────────────────────────────────────────────────────────

  pure def emit(turn: Turn): Turn = if (turn.node.role == Leader) emitLeader(turn) else turn

  // A new configuration comes into force.
  pure def reconfigured(turn: Turn): Turn = {
    val node = turn.node
    if (node.role == Leader) {
      if (not(isVoter(node))) { ...turn, node: becomeFollower(node, node.term, noNode) }
      else {
        val kept = nodeIds.mapBy(peer => if (peersOf(node).contains(peer)) node.matched.get(peer) else 0)
        val acked = nodeIds.mapBy(peer => if (peersOf(node).contains(peer)) node.acked.get(peer) else 0)
        // A new peer has time until the next check before it counts as silent.
        val added = peersOf(node).exclude(peersOf({ ...node, applied: node.applied - 1 }))
        val active = node.active.union(added).intersect(peersOf(node))
        { ...turn, node: commitCounted({ ...node, matched: kept, acked: acked, active: active }) }
      }
    }
    // A learner must not win: as leader it could not promote itself.
    else if ((node.role == PreCandidate or node.role == Candidate) and not(isVoter(node)))
      { ...turn, node: becomeFollower(node, node.term, noNode) }
    else settleElection(turn)
  }

  // Applies committed entries up to the first change, which is then in force.
  pure def applySome(turn: Turn): Turn = {
    val node = turn.node
    val pending = indexes(node.applied + 1, node.commit)
    val changes = pending.select(index => isChange(node.log[index - 1]))
    if (changes.length() > 0) reconfigured({ ...turn, node: { ...node, applied: changes[0] } })
    else { ...turn, node: { ...node, applied: node.commit } }
  }

  // Repeats as often as there can be work left: once for each change in the log, and once more.
  pure def finish(turn: Turn): Turn = range(0, 4).foldl(turn, (so, _) => applySome(emit(so)))

  // ── Incoming messages ──────────────────────────────────────────────────────────────────────────────────────────────

  pure def refusesVote(node: NodeState, candidate: Node): bool =
    node.role == Leader or (node.role == Follower and (if (candidate == node.leader) not(node.isNew) else node.sticky))

  pure val positions: Node -> int = Map("n1" -> 1, "n2" -> 2, "n3" -> 3, "n4" -> 4)

  // Lets a peer's campaign go first after a granted pre-vote. Of two that campaign, the longer log continues, or else the lower id.
  pure def yieldTo(node: NodeState, candidate: Node, isAhead: bool): NodeState = {
    val isFirst = isAhead or positions.get(candidate) < positions.get(node.id)
    if (node.yields >= (if (node.role == Follower) 1 else 4)) node
    else if (node.role == Follower and not(node.resting)) { ...node, yields: node.yields + 1 }
    else if (node.role == PreCandidate and isFirst) { ...becomeFollower(node, node.term, noNode), yields: node.yields + 1 }
    else node
  }

  // A peer requests votes and cannot get them, so it has no leader. A follower wakes for any peer, because a removed
  // node learns
  // of its removal from the next leader. A leader wakes for its members.
  pure def missedBy(node: NodeState, peer: Node): NodeState =
    if (not(node.resting)) node
    else if (node.role != Leader) { ...node, resting: false }
    else if (allMembers(membersOf(node)).contains(peer)) wakeLeader(node)
    else node

  // Vote requests and replies contain the sender's last committed change.
  pure def learnChange(node: NodeState, commit: int, commitTerm: int): NodeState =
    if (node.role != Leader and commit > node.commit and hasTerm(node.log, commit, commitTerm)
      and entriesOf(node.log, node.applied + 1, commit).select(entry => isChange(entry)).length() > 0)
      { ...node, commit: commit }
    else node

  pure def heartbeatReply(node: NodeState, receiver: Node, round: int): Message = HeartbeatReply({
    from: node.id, to: receiver, term: node.term, round: round, quiesced: node.resting,
  })

  // Informs a leader of an earlier term that there is a later one.
  pure def staleLeader(node: NodeState, sender: Node): Turn = saying(node, HeartbeatReply({
    from: node.id, to: sender, term: node.term, round: 0, quiesced: false,
  }))

  // A leader that asks for a pre-vote leads no more. A follower that won't grant it does not wait for its timer.
  pure def loseLeader(node: NodeState): Turn =
    if (isVoter(node)) campaign({ ...node, leader: noNode, resting: false }) else silent({ ...node, leader: noNode, sticky: false, resting: false })

  pure def replyToRequest(node: NodeState, m: { from: Node, to: Node, term: int, preVote: bool, lastIndex: int, lastTerm: int, commit: int, commitTerm: int }): Turn = {
    def reply(by: NodeState, granted: bool, term: int): Turn = saying(by, VoteReply({
      from: by.id, to: m.from, term: term, preVote: m.preVote, granted: granted,
      commit: by.commit, commitTerm: termAt(by.log, by.commit),
    }))
    val isSupported = not(m.preVote) and m.term == node.supported
    val mayHaveLeader = not(isSupported) and m.lastTerm <= node.term
    if (m.term > node.term and mayHaveLeader and refusesVote(node, m.from))
      { if (m.preVote) silent(missedBy(node, m.from)) else reply(missedBy(node, m.from), false, m.term) }
    else if (m.term < node.term) { if (m.preVote) reply(node, false, node.term) else silent(node) }
    else {
      val deposed = m.term > node.term and not(m.preVote)
      val met = if (deposed) becomeFollower(node, m.term, noNode) else node
      val now = learnChange(met, m.commit, m.commitTerm)
      val free = now.vote == m.from or (now.vote == noNode and now.leader == noNode) or (m.preVote and m.term > now.term)
      val upToDate = isUpToDate(now.log, m.lastIndex, m.lastTerm)
      val seen = if (upToDate or deposed) now else missedBy(now, m.from)
      val awaitsLeader = now.role == Follower and now.leader == noNode and not(now.resting)
      val isAhead = m.lastIndex != now.log.length() or m.lastTerm != lastTerm(now.log)
      val isNeeded = m.preVote and m.term > now.term and not(upToDate) and now.supported != m.term
      if (isNeeded and awaitsLeader and mayCampaign(now))
        campaign(seen).alsoSaying(reply(seen, false, seen.term).out)
      else if (isNeeded and now.isComeback)
        settleElection(reply({ ...seen, isAwaited: true }, false, seen.term))
      else if (now.role == Candidate and not(m.preVote)) {
        val goesFirst = upToDate and (isAhead or positions.get(m.from) < positions.get(now.id))
        val responsive = now.responsive.union(Set(m.from))
        settleElection(reply({ ...seen, responsive: responsive, isOutranked: now.isOutranked or goesFirst }, false, seen.term))
      }
      else if (not(free) or not(upToDate)) reply(seen, false, seen.term)
      else if (m.preVote and m.term == now.term) reply({ ...seen, supported: m.term }, true, m.term)
      else if (m.preVote) reply(yieldTo({ ...seen, supported: m.term }, m.from, isAhead), true, m.term)
      else reply({ ...seen, vote: m.from, yields: 0, resting: if (seen.role == Follower) false else seen.resting }, true, m.term)
    }
  }

  // A pre-vote of its own leader ends a follower's leader. A node that may have led shows by its own that it leads no more.
  pure def takeRequestVote(node: NodeState, m: { from: Node, to: Node, term: int, preVote: bool, lastIndex: int, lastTerm: int, commit: int, commitTerm: int }): Turn =
    if (not(m.preVote) or m.term <= node.term) replyToRequest(node, m)
    else if (m.from == node.leader and (refusesVote(node, m.from) or not(isUpToDate(node.log, m.lastIndex, m.lastTerm)))) {
      val lost = loseLeader(node)
      lost.alsoSaying(Set(VoteReply({
        from: node.id, to: m.from, term: lost.node.term, preVote: true, granted: false,
        commit: node.commit, commitTerm: termAt(node.log, node.commit),
      })))
    } else {
      val alone = if (m.from == node.leader) { ...node, leader: noNode, sticky: false } else node
      val needsOthers = not(isMajority(Set(node.id, m.from), membersOf(node).voters))
      val joined = if (mayHaveLed(alone) and needsOthers and alone.yields == 0 and mayCampaign(alone)) campaign(alone) else silent(alone)
      replyToRequest(joined.node, m).alsoSaying(joined.out)
    }

  pure def takeVoteReply(node: NodeState, m: { from: Node, to: Node, term: int, preVote: bool, granted: bool, commit: int, commitTerm: int }): Turn = {
    val asksOnly = m.preVote and m.granted
    if (m.term < node.term) silent(node)
    else {
      val met = if (m.term > node.term and not(asksOnly)) becomeFollower(node, m.term, noNode) else node
      val now = learnChange(met, m.commit, m.commitTerm)
      val askedTerm = if (now.role == PreCandidate) now.term + 1 else now.term
      val counts = and {
        now.role == PreCandidate or now.role == Candidate,
        m.preVote == (now.role == PreCandidate),
        not(m.granted) or m.term == askedTerm,
        not(now.granted.contains(m.from)),
        not(now.refused.contains(m.from)),
      }
      val isLate = m.preVote and now.role == Candidate
      if (not(counts)) silent(if (isLate) { ...now, responsive: now.responsive.union(Set(m.from)) } else now)
      else if (m.granted) settleElection(silent({ ...now, granted: now.granted.union(Set(m.from)), isAwaited: true }))
      else settleElection(silent({ ...now, refused: now.refused.union(Set(m.from)) }))
    }
  }

  // The node as a follower of the sender, which leads the message's term.
  pure def following(node: NodeState, term: int, leader: Node): NodeState =
    if (term > node.term or node.role != Follower) becomeFollower(node, term, leader) else node

  pure def contact(node: NodeState, from: Node, round: int): NodeState =
    if (node.resting and round <= node.restingSince) { ...node, leader: from }
    else {
      ...node,
      leader: from, sticky: true, resting: false, yields: 0,
      newestRound: if (round > node.newestRound) round else node.newestRound,
    }

  pure def takeAppend(node: NodeState, m: { from: Node, to: Node, term: int, prevIndex: int, prevTerm: int, entries: List[Entry], commit: int, round: int }): Turn = {
    def reply(by: NodeState, accepted: bool, index: int): Turn = saying(by, AppendReply({
      from: by.id, to: m.from, term: by.term, accepted: accepted, index: index, round: m.round,
    }))
    if (m.term < node.term) staleLeader(node, m.from)
    else {
      val now = contact(following(node, m.term, m.from), m.from, m.round)
      if (m.prevIndex < now.commit) reply(now, true, now.commit)
      else if (not(hasTerm(now.log, m.prevIndex, m.prevTerm))) reply(now, false, m.prevIndex)
      else {
        val verified = m.prevIndex + m.entries.length()
        val committed = if (m.commit < verified) m.commit else verified
        val merged = { ...now, log: merge(now.log, m.prevIndex, m.entries) }
        reply({ ...merged, commit: if (committed > now.commit) committed else now.commit }, true, verified)
      }
    }
  }

  pure def takeHeartbeat(node: NodeState, m: { from: Node, to: Node, term: int, commit: int, round: int, quiesce: bool }): Turn =
    if (m.term < node.term) staleLeader(node, m.from)
    else {
      val now = contact(following(node, m.term, m.from), m.from, m.round)
      val known = { ...now, commit: if (m.commit > now.commit) m.commit else now.commit }
      val rests = m.quiesce and m.round >= known.newestRound and known.log.length() == m.commit
      val after = if (rests) { ...known, resting: true, restingSince: m.round } else known
      saying(after, heartbeatReply(after, m.from, m.round))
    }

  // A leader handles any response of its term.
  pure def heard(node: NodeState, from: Node, round: int): NodeState = {
    ...node,
    active: node.active.union(Set(from)),
    acked: node.acked.setBy(from, old => if (round > old) round else old),
  }

  // The effects of every response that a leader handles.
  pure def afterAnswer(node: NodeState): Turn = {
    val confirmed = confirmReads(silent(node))
    { ...confirmed, node: restWithPeers(confirmed.node) }
  }

  pure def leads(node: NodeState, term: int, peer: Node): bool =
    node.role == Leader and node.term == term and peersOf(node).contains(peer)

  pure def takeAppendReply(node: NodeState, m: { from: Node, to: Node, term: int, accepted: bool, index: int, round: int }): Turn =
    if (m.term > node.term) silent(becomeFollower(node, m.term, noNode))
    else if (not(leads(node, m.term, m.from))) silent(node)
    else {
      val now = heard(node, m.from, m.round)
      if (not(m.accepted)) afterAnswer(now)
      else afterAnswer(commitCounted({ ...now, matched: now.matched.setBy(m.from, old => if (m.index > old) m.index else old) }))
    }

  pure def takeHeartbeatReply(node: NodeState, m: { from: Node, to: Node, term: int, round: int, quiesced: bool }): Turn =
    if (m.term > node.term) silent(becomeFollower(node, m.term, noNode))
    else if (not(leads(node, m.term, m.from))) silent(node)
    else {
      val now = heard(node, m.from, m.round)
      val rests = m.quiesced and now.askedRest > 0 and m.round >= now.askedRest
      afterAnswer(if (rests) { ...now, restingPeers: now.restingPeers.union(Set(m.from)) } else now)
    }

  pure def addRead(node: NodeState, asked: Asked): NodeState = {
    val awake = wakeLeader(node)
    { ...awake, waiting: awake.waiting.union(Set(asked)) }
  }

  pure def takeReadRequest(node: NodeState, m: { from: Node, to: Node, term: int, context: int }): Turn =
    if (m.term > node.term) silent(becomeFollower(node, m.term, noNode))
    else if (m.term < node.term or node.role != Leader) silent(node)
    else silent(addRead(node, { follower: m.from, context: m.context }))

  pure def takeReadReply(node: NodeState, m: { from: Node, to: Node, term: int, context: int, index: int }): Turn =
    if (m.term > node.term) silent(becomeFollower(node, m.term, noNode))
    else if (m.term < node.term or node.role != Follower or not(node.asked.contains(m.context))) silent(node)
    else silent({
      ...node,
      asked: node.asked.exclude(Set(m.context)),
      confirmed: node.confirmed.union(Set({ context: m.context, index: m.index })),
    })

  pure def receive(node: NodeState, message: Message): Turn = match message {
    | RequestVote(m) => takeRequestVote(node, m)
    | VoteReply(m) => takeVoteReply(node, m)
    | Append(m) => takeAppend(node, m)
    | AppendReply(m) => takeAppendReply(node, m)
    | Heartbeat(m) => takeHeartbeat(node, m)
    | HeartbeatReply(m) => takeHeartbeatReply(node, m)
    | ReadRequest(m) => takeReadRequest(node, m)
    | ReadReply(m) => takeReadReply(node, m)
  }

  pure def receiverOf(message: Message): Node = match message {
    | RequestVote(m) => m.to
    | VoteReply(m) => m.to
    | Append(m) => m.to
    | AppendReply(m) => m.to
    | Heartbeat(m) => m.to
    | HeartbeatReply(m) => m.to
    | ReadRequest(m) => m.to
    | ReadReply(m) => m.to
  }

  pure def termOf(message: Message): int = match message {
    | RequestVote(m) => m.term
    | VoteReply(m) => m.term
    | Append(m) => m.term
    | AppendReply(m) => m.term
    | Heartbeat(m) => m.term
    | HeartbeatReply(m) => m.term
    | ReadRequest(m) => m.term
    | ReadReply(m) => m.term
  }

  // A node starts from its stored state, and may be quiescent.
  pure def restarted(node: NodeState): NodeState =
    {
      ...fresh(node),
      commit: node.applied, confirmed: Set(), yields: 0, supported: 0, resting: node.resting, restingSince: 0, isNew: true,
    }

  pure def askRead(node: NodeState, context: int): Turn =
    if (node.role == Leader) silent(addRead(node, { follower: noNode, context: context }))
    else if (node.role != Follower or node.leader == noNode) silent(node)
    else saying(
      { ...node, resting: false, asked: node.asked.union(Set(context)) },
      ReadRequest({ from: node.id, to: node.leader, term: node.term, context: context })
    )

  // ── The state machine ──────────────────────────────────────────────────────────────────────────────────────────────

  // The last event, so that the real core can repeat it.
  type Event =
    | Start
    | Deliver(Message)
    | Campaign(Node)
    | Propose({ node: Node, command: int })
    | ProposeChange({ node: Node, change: Change })
    | Beat(Node)
    | CheckQuorum(Node)
    | ForgetContact(Node)
    | SendAppend(Message)
    | AskRead({ node: Node, context: int })
    | Restart(Node)

  var nodes: Node -> NodeState
  var network: Set[Message]
  var event: Event
  // State that no node knows, for the invariants.
  // The longest log that any node treated as committed, and the term in which each of its entries first was.
  var decided: List[Entry]
  var decidedIn: List[int]
  // The leader of each term.
  var leaders: Set[{ term: int, node: Node }]
  // The commit index at the time of each read's request.
  var asks: List[int]
  var served: Set[Read]

  pure def servedBy(node: NodeState): Set[Read] = node.confirmed.filter(read => read.index <= node.applied)

  action become(turn: Turn, network0: Set[Message], what: Event, asks0: List[int]): bool = {
    val done = finish(turn)
    val node = { ...done.node, confirmed: done.node.confirmed.exclude(servedBy(done.node)) }
    val more = entriesOf(node.log, decided.length() + 1, node.commit)
    all {
      nodes' = nodes.set(node.id, node),
      network' = network0.union(done.out),
      event' = what,
      decided' = decided.concat(more),
      decidedIn' = decidedIn.concat(indexes(1, more.length()).foldl([], (so, _) => so.append(node.term))),
      leaders' = if (node.role == Leader) leaders.union(Set({ term: node.term, node: node.id })) else leaders,
      asks' = asks0,
      served' = served.union(servedBy(done.node)),
    }
  }

  action turnOf(turn: Turn, what: Event): bool = become(turn, network, what, asks)

  pure def blank(id: Node): NodeState = {
    id: id, term: 0, vote: noNode, log: [], applied: 0, role: Follower, leader: noNode, commit: 0, confirmed: Set(),
    yields: 0, supported: 0, sticky: false, resting: false, restingSince: 0, newestRound: 0, asked: Set(), granted: Set(), refused: Set(),
    matched: zeros, acked: zeros, active: Set(), round: 0, waiting: Set(), rounds: [], heartbeatDue: false,
    pendingChange: 0, departing: false, calm: 0, askedRest: 0, restingPeers: Set(), checks: 0, isNew: true,
    isComeback: false, isOutranked: false, responsive: Set(), isAwaited: false,
  }

  action init = all {
    nodes' = nodeIds.mapBy(id => blank(id)),
    network' = Set(),
    event' = Start,
    decided' = [],
    decidedIn' = [],
    leaders' = Set(),
    asks' = [],
    served' = Set(),
  }

  val freshMessages = network.filter(message => termOf(message) >= nodes.get(receiverOf(message)).term)

  action deliverFrom(messages: Set[Message]): bool = {
    nondet message = messages.oneOf()
    nondet kept = Set(1, 2, 3, 4, 5).oneOf()
    val turn = receive(nodes.get(receiverOf(message)), message)
    become(turn, if (kept == 1) network else network.exclude(Set(message)), Deliver(message), asks)
  }

  // Prefers messages of the present terms. Otherwise most of the remaining ones would soon be outdated.
  action deliver(dice: int): bool = if (dice <= 5) deliverFrom(network) else deliverFrom(freshMessages)

  val leading = nodeIds.filter(id => nodes.get(id).role == Leader)
  val awake = leading.filter(id => not(nodes.get(id).resting))
  val candidates = nodeIds.filter(id => {
    val node = nodes.get(id)
    node.role != Leader and isVoter(node) and node.term < maxTerm
  })

  // Rival candidates only exist if they start elections at about the same time.
  val standing = nodeIds.exists(id => nodes.get(id).role == PreCandidate or nodes.get(id).role == Candidate)

  action timeOut = {
    nondet id = candidates.oneOf()
    turnOf(campaign(nodes.get(id)), Campaign(id))
  }

  action propose = {
    nondet id = leading.oneOf()
    val node = nodes.get(id)
    all {
      not(node.departing) and node.log.length() < maxLog,
      turnOf(silent(accept(wakeLeader(node), Command(node.log.length()))), Propose({ node: id, command: node.log.length() })),
    }
  }

  action proposeChange = {
    nondet id = leading.oneOf()
    nondet member = nodeIds.oneOf()
    nondet change = Set(AddVoter(member), AddLearner(member), Remove(member)).oneOf()
    val node = nodes.get(id)
    all {
      node.pendingChange <= node.applied and node.log.length() < maxLog,
      changed(membersOf(node), change).voters.size() > 0,
      changed(membersOf(node), change) != membersOf(node),
      turnOf(silent(awaitChanges(accept(wakeLeader(node), Configure(change)))), ProposeChange({ node: id, change: change })),
    }
  }

  action beat = {
    nondet id = awake.oneOf()
    val node = nodes.get(id)
    turnOf(silent({ ...node, calm: node.calm + 1, heartbeatDue: true }), Beat(id))
  }

  // A leader that has not heard from a majority for some time steps down.
  action checkQuorum = {
    nondet id = awake.oneOf()
    val node = nodes.get(id)
    val heardFrom = isMajority(node.active.union(Set(id)), membersOf(node).voters)
    val checked = { ...node, calm: calmEnough, heartbeatDue: true, active: Set(), checks: node.checks + 1 }
    all {
      node.checks == 0,
      turnOf(silent(if (heardFrom) checked else becomeFollower(node, node.term, noNode)), CheckQuorum(id)),
    }
  }

  action forgetContact = {
    nondet id = nodeIds.filter(one => nodes.get(one).role == Follower and nodes.get(one).sticky).oneOf()
    turnOf(silent({ ...nodes.get(id), sticky: false }), ForgetContact(id))
  }

  // Any true part of the leader's log with at most two entries; usually the next entries of a peer that is behind.
  action sendAppend = {
    nondet id = awake.oneOf()
    val behind = peersOf(nodes.get(id)).filter(peer => nodes.get(id).matched.get(peer) < nodes.get(id).log.length())
    nondet peer = (if (behind.size() > 0) behind else peersOf(nodes.get(id))).oneOf()
    nondet shift = Set(0, 0, 0, -1, -2, 1, 2, maxLog).oneOf()
    nondet count = Set(0, 1, 2, 2).oneOf()
    val node = nodes.get(id)
    val newest = node.log.length()
    val wished = node.matched.get(peer) + shift
    val prev = if (wished < 0) 0 else if (wished > newest) newest else wished
    val last = if (prev + count > newest) newest else prev + count
    val message = Append({
      from: id, to: peer, term: node.term, prevIndex: prev, prevTerm: termAt(node.log, prev),
      entries: entriesOf(node.log, prev + 1, last), commit: node.commit, round: node.round,
    })
    become(silent(node), network.union(Set(message)), SendAppend(message), asks)
  }

  action askAny = {
    nondet id = nodeIds.oneOf()
    val node = nodes.get(id)
    all {
      asks.length() < maxReads and (node.role == Leader or (node.role == Follower and node.leader != noNode)),
      become(askRead(node, asks.length()), network, AskRead({ node: id, context: asks.length() }), asks.append(decided.length())),
    }
  }

  // Nodes that have voted for one of two rivals, and must not vote for the other after a restart.
  val courted = nodeIds.filter(id => {
    val node = nodes.get(id)
    node.vote != noNode and node.vote != id and nodeIds.exists(other => and {
      other != id, other != node.vote, nodes.get(other).role == Candidate, nodes.get(other).term == node.term,
    })
  })

  action restart = {
    nondet id = (if (courted.size() > 0) courted else nodeIds).oneOf()
    turnOf(silent(restarted(nodes.get(id))), Restart(id))
  }

  // Restarts and other events that cause repeated work are rare. If no message is pending, some node's election timeout
  // passes.
  action step = {
    nondet dice = 1.to(100).oneOf()
    if (freshMessages.size() == 0 and awake.size() == 0) any { timeOut, forgetContact, all { dice <= 20, askAny } }
    else if (freshMessages.size() == 0) any {
      beat, sendAppend, sendAppend, forgetContact,
      all { dice <= 40, any { proposeChange, proposeChange, propose, askAny, timeOut } },
    }
    else any {
      deliver(dice), deliver(dice), deliver(dice), deliver(dice),
      all { dice <= 60, any { sendAppend, sendAppend, forgetContact } },
      all { dice <= 20, any { propose, askAny, beat, proposeChange, proposeChange } },
      all { dice <= (if (standing) 25 else 12), timeOut },
      all { dice <= (if (courted.size() > 0) 60 else 10), any { checkQuorum, restart, restart } },
    }
  }

  // ── Invariants ─────────────────────────────────────────────────────────────────────────────────────────────────────

  // A term has one leader.
  val electionSafety = leaders.forall(one => leaders.forall(other => one.term == other.term implies one.node == other.node))

  // Logs with an entry of the same term at the same index are equal up to there.
  val logMatching = tuples(nodeIds, nodeIds).forall(((one, other)) => {
    val a = nodes.get(one).log
    val b = nodes.get(other).log
    indexes(1, if (a.length() < b.length()) a.length() else b.length()).foldl(true, (so, index) =>
      so and (termAt(a, index) == termAt(b, index) implies entriesOf(a, 1, index) == entriesOf(b, 1, index)))
  })

  // A leader has all entries that were committed in earlier terms.
  val leaderCompleteness = nodeIds.forall(id => {
    val node = nodes.get(id)
    node.role == Leader implies indexes(1, decided.length()).foldl(true, (so, index) =>
      so and (decidedIn[index - 1] < node.term implies hasTerm(node.log, index, decided[index - 1].term)))
  })

  // All nodes agree forever on the committed entries.
  val stateMachineSafety = nodeIds.forall(id => {
    val node = nodes.get(id)
    entriesOf(node.log, 1, node.commit) == entriesOf(decided, 1, node.commit)
  })

  // A read sees all entries that were committed before its request.
  val readLinearizability = served.forall(one => one.index >= asks[one.context])

  // If the entry after an applied one is committed, each majority of the voters at the applied one includes a node that
  // has it. A read without the leader relies on that.
  val quorumReadIsFresh = nodeIds.forall(id => {
    val index = nodes.get(id).applied
    val short = nodeIds.filter(other => not(hasTerm(nodes.get(other).log, index + 1, termAt(decided, index + 1))))
    index >= decided.length() or not(isMajority(short, membersAt(decided, index).voters))
  })

  // A committed entry is stored by a majority of the voters.
  val decidedIsStored = {
    val holders = nodeIds.filter(id => hasTerm(nodes.get(id).log, decided.length(), lastTerm(decided)))
    decided.length() == 0 or isMajority(holders, membersAt(decided, decided.length()).voters)
      or indexes(0, decided.length() - 1).select(index => isMajority(holders, membersAt(decided, index).voters)).length() > 0
  }

  // If a leader is quiescent, all nodes in its term have all entries, because no leader would send them later.
  val restIsComplete = nodeIds.forall(id => {
    val leader = nodes.get(id)
    leader.role == Leader and leader.resting implies peersOf(leader).forall(peer =>
      nodes.get(peer).term > leader.term or nodes.get(peer).log == leader.log)
  })

  val safety = and {
    electionSafety, logMatching, leaderCompleteness, stateMachineSafety, readLinearizability, decidedIsStored,
    restIsComplete, quorumReadIsFresh,
  }

  // ── Witnesses, which the samples must reach ────────────────────────────────────────────────────────────────────────

  val oneLeader = leaders.size() >= 1
  val twoLeaders = leaders.size() >= 2
  val threeTerms = leaders.size() >= 3
  val membersChanged = decided.select(entry => isChange(entry)).length() > 0
  val twoChanges = decided.select(entry => isChange(entry)).length() > 1
  val readServed = served.size() > 0
  val leaderRests = nodeIds.exists(id => nodes.get(id).role == Leader and nodes.get(id).resting)
}
