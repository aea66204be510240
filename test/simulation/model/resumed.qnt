// A model of a quiescent leader that continues its term after a restart (`keepLeader`), and of followers that give up
// their leader at any time (`Raft.leaderFailed`).
//
// It adds a crash within a turn to replaced.qnt: messages have left early, and the write is lost. The numbers are those
// of the rules in docs/internals/safety.md, "A leader that keeps its term". Rule 4 is in repeated.qnt. The members are fixed.
module resumed {
  import raft.* from "./raft"
  import replaced.* from "./replaced"

  // All replies to heartbeats so far. Each may arrive again.
  var replies: Set[Message]
  // A leader that no new message reaches for a while. Otherwise few samples would have two leaders at once.
  var deserted: Node
  // For the witnesses: where a term was continued, and how many reads had been requested.
  var resumptions: Set[{ term: int, index: int, reads: int }]

  // A leader stores its round when it becomes quiescent. Its first write after waking deletes the round (1).
  pure def hasStoredRound(node: NodeState): bool = node.role == Leader and node.resting

  // Whether appends and heartbeats may leave before the write of their turn (1).
  pure def maySendEarly(node: NodeState): bool = not(hasStoredRound(node))

  // The next instance of a node. A leader's rounds continue (2), and a quiescent follower has stored its leader.
  pure def nextInstance(node: NodeState): NodeState =
    if (hasStoredRound(node)) awaitChanges({
      ...restarted(node),
      role: Leader, leader: node.id, active: peersOf(node), round: node.round, askedRest: node.round,
      matched: nodeIds.mapBy(peer => if (peersOf(node).contains(peer)) node.log.length() else 0),
    })
    else { ...restarted(node), leader: if (node.resting) node.leader else noNode }

  // The entries that each peer is missing.
  pure def appends(node: NodeState): Set[Message] =
    peersOf(node).filter(peer => node.matched.get(peer) < node.log.length()).map(peer => {
      val prev = node.matched.get(peer)
      Append({
        from: node.id, to: peer, term: node.term, prevIndex: prev, prevTerm: termAt(node.log, prev),
        entries: entriesOf(node.log, prev + 1, node.log.length()), commit: node.commit, round: node.round,
      })
    })

  pure def proposing(node: NodeState, command: int): Turn = {
    val after = accept(wakeLeader(node), Command(command))
    { node: after, out: appends(after) }
  }

  // A command whose write is lost. It differs from each command that is stored.
  pure val lostCommand = -1

  pure def isHeartbeatReply(message: Message): bool = match message {
    | HeartbeatReply(_) => true
    | _ => false
  }

  action initResumed = all { initLed, replies' = Set(), deserted' = noNode, resumptions' = Set() }

  // ── Restarts ───────────────────────────────────────────────────────────────────────────────────────────────────────

  action startAgain(node: NodeState, early: Set[Message]): bool = all {
    turnOf({ node: nextInstance(node), out: early }, Restart(node.id)),
    resumptions' =
      if (not(hasStoredRound(node))) resumptions
      else resumptions.union(Set({ term: node.term, index: node.log.length(), reads: asks.length() })),
  }

  action interrupt(ids: Set[Node]): bool = {
    nondet id = ids.oneOf()
    val node = nodes.get(id)
    any {
      alone(startAgain(node, Set())),
      // The leader crashes before the write of a turn with a new command.
      all {
        node.role == Leader,
        alone(startAgain(node, if (maySendEarly(node)) finish(proposing(node, lostCommand)).out else Set())),
      },
      // The leader is replaced, and its old instance continues.
      all {
        node.role == Leader and not(former.lives),
        startAgain(node, Set()),
        former' = { node: node, lives: true, calls: network.filter(message => senderOf(message) == id), answers: Set() },
      },
    }
  }

  // A request reaches the old instance. If that was quiescent, it must write before it sends anything, and ends (3).
  action askFormer = all {
    former.lives and former.node.role == Leader,
    nondet isRead = Set(true, false).oneOf()
    val done = finish(if (isRead) askRead(former.node, asks.length()) else proposing(former.node, lostCommand))
    val lives = not(hasWritten(former.node, done.node))
    all {
      former' = {
        node: done.node, lives: lives,
        calls: if (lives) former.calls.union(done.out) else Set(),
        answers: if (lives) former.answers else Set(),
      },
      network' = if (not(lives) and maySendEarly(former.node)) network.union(done.out) else network,
      asks' = if (isRead) asks.append(decided.length()) else asks,
      nodes' = nodes, event' = event, decided' = decided, decidedIn' = decidedIn, leaders' = leaders, served' = served,
    },
  }

  // ── Other steps ────────────────────────────────────────────────────────────────────────────────────────────────────

  // A follower, quiescent or not, forgets its leader. It then starts a pre-vote, or is only free to grant one.
  action giveUpLeader = {
    nondet id = candidates.exclude(Set(deserted)).oneOf()
    val node = nodes.get(id)
    if (node.role == Follower and (node.leader != noNode or node.sticky))
      turnOf(silent({ ...node, leader: noNode, sticky: false, resting: false }), ForgetContact(id))
    else turnOf(campaign(node), Campaign(id))
  }

  action request(ids: Set[Node]): bool = {
    nondet id = ids.oneOf()
    val node = nodes.get(id)
    any {
      turnOf(proposing(node, node.log.length()), Propose({ node: id, command: node.log.length() })),
      become(askRead(node, asks.length()), network, AskRead({ node: id, context: asks.length() }), asks.append(decided.length())),
    }
  }

  // A leader sends the missing entries, or else a heartbeat.
  action replicate = {
    nondet id = awake.exclude(Set(deserted)).oneOf()
    val node = nodes.get(id)
    turnOf({ node: { ...node, calm: node.calm + 1, heartbeatDue: appends(node) == Set() }, out: appends(node) }, Beat(id))
  }

  val quiescent = leading.exclude(awake)
  val deliverable = freshMessages.filter(message => receiverOf(message) != deserted)
  // A later leader has committed an entry, and the deserted one does not know.
  val superseded = leading.contains(deserted) and lastTerm(decided) > nodes.get(deserted).term

  // What a group does next without faults.
  action proceed =
    if (deliverable != Set()) deliverFrom(deliverable)
    else if (leading.subseteq(Set(deserted))) giveUpLeader
    else any { replicate, request(quiescent) }

  action repeatReply = {
    val current = replies.filter(message => termOf(message) == nodes.get(receiverOf(message)).term)
    deliverFrom(if (superseded) current.filter(message => receiverOf(message) == deserted) else current)
  }

  action uninterrupted(what: bool): bool = all { what, resumptions' = resumptions }

  action stepResumed = {
    nondet dice = 1.to(100).oneOf()
    nondet luck = 1.to(100).oneOf()
    nondet id = firstMembers.voters.oneOf()
    all {
      if (quiescent != Set() and dice <= (if (deserted == noNode) 40 else 10)) interrupt(quiescent)
      else if (dice <= 4) interrupt(Set(id))
      else uninterrupted(
        if (superseded) alone(any { request(Set(deserted)), repeatReply })
        else any {
          alone(proceed), answerFormer, takeAnswer,
          all { overtaken or dice > 94, askFormer },
          all { dice > 90, alone(any { giveUpLeader, request(leading), askAny, repeatReply, deliverFrom(network) }) },
        }
      ),
      replies' = replies.union(network.filter(isHeartbeatReply)),
      deserted' =
        if (deserted == noNode) { if (quiescent.contains(id) and luck <= 35) id else noNode }
        else if (not(leading.contains(deserted)) or (superseded and luck <= 20)) noNode
        else deserted,
    }
  }

  // ── Witnesses, which the samples must reach ────────────────────────────────────────────────────────────────────────

  val resumedCommits = resumptions.exists(one => termAt(decided, one.index + 1) == one.term)
  val resumedReads = resumptions.exists(one => one.term == newestLeader and served.exists(read => read.context >= one.reads))
  // A read waits at a leader that has continued its term, although a later leader has committed an entry.
  val resumedInThePast =
    superseded and readsIn(nodes.get(deserted).rounds) and resumptions.exists(one => one.term == nodes.get(deserted).term)
  // The new instance has committed an entry in the term that the old one still leads.
  val termShared = overtaken and lastTerm(decided) == former.node.term
  // A peer has an entry that its leader never stored.
  val writeLost = nodeIds.exists(id => nodes.get(id).log.select(entry => entry.content == Command(lostCommand)) != [])
}
