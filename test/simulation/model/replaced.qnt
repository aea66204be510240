// A model of a leader's object that is replaced while its old instance continues: raft.qnt with two instances of one
// node.
//
// The platform starts the new instance from the node's storage. The old one has lost that storage and ends at its first
// write.
// Until then it receives the responses to its own calls, and its messages reach its peers. New calls of its peers only
// reach
// the new instance. So the content of responses decides whether the old instance can speak for its node.
module replaced {
  import raft.* from "./raft"

  // The old instance, its pending calls, and the responses to it.
  type Former = { node: NodeState, lives: bool, calls: Set[Message], answers: Set[Message] }

  var former: Former

  pure def senderOf(message: Message): Node = match message {
    | RequestVote(m) => m.from
    | VoteReply(m) => m.from
    | Append(m) => m.from
    | AppendReply(m) => m.from
    | Heartbeat(m) => m.from
    | HeartbeatReply(m) => m.from
    | ReadRequest(m) => m.from
    | ReadReply(m) => m.from
  }

  pure def isReply(message: Message): bool = match message {
    | VoteReply(_) => true
    | AppendReply(_) => true
    | HeartbeatReply(_) => true
    | ReadReply(_) => true
    | _ => false
  }

  // Requests travel as calls of their own, which reach the new instance.
  pure def travelsInAnswer(message: Message): bool = isReply(message)

  // A follower repeats its read requests when it hears from its leader.
  pure def repeated(node: NodeState): Set[Message] =
    if (node.role != Follower or node.leader == noNode) Set()
    else node.asked.map(context => ReadRequest({ from: node.id, to: node.leader, term: node.term, context: context }))

  pure def hasWritten(before: NodeState, after: NodeState): bool = or {
    before.term != after.term,
    before.vote != after.vote,
    before.log != after.log,
    before.applied != after.applied,
    before.resting != after.resting,
  }

  // The group has elected n1, and all voters have its first entry.
  pure val firstLog = [{ term: 1, content: Noop }]
  pure def led(id: Node): NodeState =
    if (not(firstMembers.voters.contains(id))) blank(id)
    else {
      val voter = { ...blank(id), term: 1, vote: "n1", log: firstLog, applied: 1, commit: 1, leader: "n1" }
      if (id != "n1") voter
      else {
        ...voter,
        role: Leader, active: peersOf(voter), pendingChange: 1,
        matched: nodeIds.mapBy(peer => if (peersOf(voter).contains(peer)) 1 else 0),
      }
    }

  action initLed = all {
    nodes' = nodeIds.mapBy(id => led(id)),
    network' = Set(),
    event' = Start,
    decided' = firstLog,
    decidedIn' = [1],
    leaders' = Set({ term: 1, node: "n1" }),
    asks' = [],
    served' = Set(),
    former' = { node: led("n1"), lives: false, calls: Set(), answers: Set() },
  }

  // The pending messages of the node belong to its old instance.
  action replace = {
    nondet id = leading.oneOf()
    val node = nodes.get(id)
    all {
      not(former.lives),
      turnOf(silent(restarted(node)), Restart(id)),
      former' = { node: node, lives: true, calls: network.filter(message => senderOf(message) == id), answers: Set() },
    }
  }

  // A call of the old instance arrives at a peer, which responds.
  action answerFormer = {
    nondet message = former.calls.oneOf()
    val turn = receive(nodes.get(receiverOf(message)), message)
    val done = finish(turn)
    val said = done.out.union(repeated(done.node)).filter(one => receiverOf(one) == former.node.id and travelsInAnswer(one))
    all {
      become(turn, network, Deliver(message), asks),
      former' = { ...former, calls: former.calls.exclude(Set(message)), answers: former.answers.union(said) },
    }
  }

  // The old instance handles a response. It ends at its first write.
  action takeAnswer = {
    nondet message = former.answers.oneOf()
    val done = finish(receive(former.node, message))
    val lives = not(hasWritten(former.node, done.node))
    all {
      former' = {
        node: done.node, lives: lives,
        calls: if (lives) former.calls.union(done.out) else Set(),
        answers: if (lives) former.answers.exclude(Set(message)) else Set(),
      },
      served' = if (lives) served.union(servedBy(done.node)) else served,
      nodes' = nodes, network' = network, event' = Deliver(message),
      decided' = decided, decidedIn' = decidedIn, leaders' = leaders, asks' = asks,
    }
  }

  action alone(what: bool): bool = all { what, former' = former }

  // Peers that only hear from the old instance while it runs. Otherwise most samples would reveal the next leader too
  // early.
  pure val away = "n3"
  val elsewhere = freshMessages.filter(message => receiverOf(message) != away)

  action electElsewhere = {
    nondet id = candidates.exclude(Set(away)).oneOf()
    val node = nodes.get(id)
    turnOf(campaign({ ...node, sticky: false }), Campaign(id))
  }

  action askAway = {
    val node = nodes.get(away)
    all {
      asks.length() < maxReads and node.role == Follower and node.leader != noNode,
      become(askRead(node, asks.length()), network, AskRead({ node: away, context: asks.length() }), asks.append(decided.length())),
    }
  }

  // A later leader has committed an entry.
  val overtaken = former.lives and decided.length() > former.node.commit
  val newestLeader = leaders.fold(0, (most, one) => if (one.term > most) one.term else most)

  action stepReplaced = {
    nondet dice = 1.to(100).oneOf()
    if (overtaken) any {
      answerFormer, answerFormer, takeAnswer, takeAnswer, alone(askAway),
      all { dice <= 10, alone(deliverFrom(freshMessages)) },
    }
    else if (former.lives) any {
      alone(deliverFrom(elsewhere)), alone(deliverFrom(elsewhere)), alone(deliverFrom(elsewhere)),
      alone(forgetContact), alone(sendAppend),
      all { newestLeader == former.node.term and (not(standing) or dice <= 10), alone(electElsewhere) },
      all { dice <= 10, any { answerFormer, takeAnswer, alone(askAway) } },
    }
    else any {
      alone(deliverFrom(freshMessages)), alone(beat), alone(beat),
      all { dice <= 50, any { alone(askAny), alone(sendAppend) } },
      all { dice <= 40, replace },
    }
  }

  // ── Witnesses, which the samples must reach ────────────────────────────────────────────────────────────────────────

  // A read must see an entry that the next leader has committed, and its follower still follows the old instance.
  val readInThePast = overtaken and nodes.get(away).asked.exists(context => asks[context] > former.node.commit)
  // The old instance has received such a read.
  val formerAsked = readInThePast and former.node.role == Leader and (former.node.waiting.size() > 0 or readsIn(former.node.rounds))
}
