// A model of writes without an idempotency key that the Worker repeats (`repeatWrites`), after
// src/node/calls/late-attempts.ts and write-attempts.ts.
//
// It assumes what raft.qnt checks: a term has one leader, whose log has all entries that earlier terms commit. So it has
// a log for each term, and no followers. A leader of an earlier term may continue for any time.
//
// An attempt may arrive at any later time, at any leader, and many times. The Worker receives at most the response to its
// first arrival.
// Left out: results, compaction, earlier releases, and commands that wait between their admission and the log.
module repeated {
  type Entry = { term: int, write: int }
  type Attempt = { write: int, number: int, term: int, seenIndex: int, sinceIndex: int }
  type Taken = { write: int, number: int, lastIndex: int }

  type Leader = {
    log: List[Entry],
    applied: int,
    // In memory only: the last attempt of each write, oldest first.
    taken: List[Taken],
    forgottenIndex: int,
    // The end of the log when this instance last took an attempt.
    rememberedIndex: int,
    isResumed: bool,
  }

  // What a leader did with an attempt. It has taken the last three. `Declined` is a refusal for load or space.
  type Verdict = OtherTerm | Late | Forgotten | Found | Declined | Proposed
  type Arrival = { attempt: Attempt, term: int, verdict: Verdict, isResumed: bool }

  pure val writes = 1.to(3)
  pure val noop = 0
  pure val noIndex = -1
  pure val maxTerm = 4
  pure val maxAttempts = 4

  // By term.
  var leaders: int -> Leader
  var decided: List[Entry]
  var sent: Set[Attempt]
  // State that no node knows.
  var arrivals: List[Arrival]

  pure def startsWith(log: List[Entry], prefix: List[Entry]): bool =
    prefix.length() <= log.length() and log.slice(0, prefix.length()) == prefix

  pure def copies(log: List[Entry], write: int): int = log.select(entry => entry.write == write).length()

  pure def elected(log: List[Entry], term: int): Leader = {
    log: log.append({ term: term, write: noop }), applied: 0,
    taken: [], forgottenIndex: noIndex, rememberedIndex: noIndex, isResumed: false,
  }

  pure def isTaken(verdict: Verdict): bool = Set(Found, Declined, Proposed).contains(verdict)

  pure def isFound(log: List[Entry], attempt: Attempt): bool = attempt.sinceIndex != noIndex and or {
    // The leader can't tell, and proposes nothing.
    attempt.sinceIndex > log.length(),
    log.indices().exists(at => at >= attempt.sinceIndex and log[at].write == attempt.write),
  }

  pure def judge(leader: Leader, term: int, attempt: Attempt, hasRoom: bool): Verdict = {
    val last = leader.taken.select(one => one.write == attempt.write)
    if (attempt.term != term) OtherTerm
    else if (last != [] and attempt.number <= last[0].number) Late
    else if (last == [] and attempt.seenIndex <= leader.forgottenIndex) Forgotten
    else if (isFound(leader.log, attempt)) Found
    else if (hasRoom) Proposed
    else Declined
  }

  action init = all {
    leaders' = Map(1 -> { ...elected([], 1), applied: 1 }),
    decided' = elected([], 1).log,
    sent' = Set(),
    arrivals' = [],
  }

  val newestTerm = leaders.keys().size()

  // ── Attempts ───────────────────────────────────────────────────────────────────────────────────────────────────────

  def wasRefused(attempt: Attempt): bool = {
    val own = arrivals.select(one => one.attempt == attempt)
    own != [] and own[0].term == attempt.term and Set(Forgotten, Declined).contains(own[0].verdict)
  }

  // The Worker names a term, and an index that was applied up to that term. After an attempt with an unknown outcome,
  // all further ones name that attempt's index as the start of the search.
  action send(term: int): bool = {
    nondet write = writes.oneOf()
    nondet seenIn = 1.to(term).oneOf()
    nondet isHeard = Set(true, false).oneOf()
    val earlier = sent.filter(one => one.write == write)
    val sinceIndex = earlier.filter(one => one.number == earlier.size()).fold(noIndex, (_, last) =>
      if (last.sinceIndex != noIndex) last.sinceIndex
      else if (isHeard and wasRefused(last)) noIndex
      else last.seenIndex)
    all {
      earlier.size() < maxAttempts,
      sent' = sent.union(Set({
        write: write, number: earlier.size() + 1, term: term, seenIndex: leaders.get(seenIn).applied, sinceIndex: sinceIndex,
      })),
      leaders' = leaders, decided' = decided, arrivals' = arrivals,
    }
  }

  action arrive(term: int): bool = {
    nondet attempt = sent.oneOf()
    nondet hasRoom = Set(true, false).oneOf()
    val leader = leaders.get(term)
    val verdict = judge(leader, term, attempt, hasRoom)
    val after = {
      ...leader,
      log: if (verdict == Proposed) leader.log.append({ term: term, write: attempt.write }) else leader.log,
      taken: leader.taken.select(one => one.write != attempt.write)
        .append({ write: attempt.write, number: attempt.number, lastIndex: leader.log.length() }),
      rememberedIndex: leader.log.length(),
    }
    all {
      leaders' = if (isTaken(verdict)) leaders.set(term, after) else leaders,
      arrivals' = arrivals.append({ attempt: attempt, term: term, verdict: verdict, isResumed: leader.isResumed }),
      decided' = decided, sent' = sent,
    }
  }

  // ── Leaders ────────────────────────────────────────────────────────────────────────────────────────────────────────

  action become(term: int, leader: Leader): bool = all {
    leaders' = leaders.put(term, leader),
    decided' = if (leader.applied > decided.length()) leader.log.slice(0, leader.applied) else decided,
    sent' = sent, arrivals' = arrivals,
  }

  // The next leader has any part of an earlier leader's log that includes the committed entries.
  action elect = {
    nondet source = leaders.keys().filter(term => leaders.get(term).log.startsWith(decided)).oneOf()
    nondet count = decided.length().to(leaders.get(source).log.length()).oneOf()
    all { newestTerm < maxTerm, become(newestTerm + 1, elected(leaders.get(source).log.slice(0, count), newestTerm + 1)) }
  }

  action commit(term: int): bool = {
    val leader = leaders.get(term)
    nondet at = leader.log.indices().filter(one => one >= leader.applied and leader.log[one].term == term).oneOf()
    all {
      term.to(newestTerm).forall(later => leaders.get(later).log.startsWith(leader.log.slice(0, at + 1))),
      become(term, { ...leader, applied: at + 1 }),
    }
  }

  action appendOther(term: int): bool = {
    val leader = leaders.get(term)
    become(term, { ...leader, log: leader.log.append({ term: term, write: noop }) })
  }

  // Memory is short.
  action forgetOldest(term: int): bool = {
    val leader = leaders.get(term)
    all {
      leader.taken != [],
      become(term, { ...leader, taken: leader.taken.tail(), forgottenIndex: leader.taken.head().lastIndex }),
    }
  }

  // A quiescent leader continues its term after a restart, unless the last attempt has left no entry (rule 4 in
  // docs/internals/safety.md, "A leader that keeps its term").
  action resume(term: int): bool = {
    val leader = leaders.get(term)
    all {
      leader.applied == leader.log.length(),
      leader.rememberedIndex != leader.log.length(),
      become(term, { ...leader, taken: [], forgottenIndex: leader.log.length() - 1, rememberedIndex: noIndex, isResumed: true }),
    }
  }

  val isInDoubt = writes.exists(write => copies(leaders.get(newestTerm).log, write) > copies(decided, write))

  action step = {
    nondet dice = 1.to(100).oneOf()
    nondet anyTerm = leaders.keys().oneOf()
    val term = if (dice > 75) anyTerm else newestTerm
    any {
      arrive(term), arrive(term), send(term), commit(term), resume(term),
      all { dice % 3 == 0, any { forgetOldest(term), appendOther(term) } },
      // Most leaders change while a command is in doubt.
      all { dice <= (if (isInDoubt) 60 else 3), elect },
    }
  }

  // ── Invariants ─────────────────────────────────────────────────────────────────────────────────────────────────────

  // No log has a command twice.
  val atMostOnce = leaders.keys().forall(term => writes.forall(write => copies(leaders.get(term).log, write) <= 1))

  def lastArrival(holds: Arrival => bool): bool = arrivals != [] and holds(arrivals[arrivals.length() - 1])

  // A leader proposes no attempt after it has taken a later one, whose outcome the caller may have received.
  val attemptsInOrder = not(lastArrival(last => last.verdict == Proposed and [] != arrivals.select(one => and {
    isTaken(one.verdict), one.term == last.term,
    one.attempt.write == last.attempt.write, one.attempt.number > last.attempt.number,
  })))

  // ── Witnesses, which the samples must reach ────────────────────────────────────────────────────────────────────────

  def proposedInEarlierTerm(last: Arrival): bool =
    arrivals.select(one => one.verdict == Proposed and one.attempt.write == last.attempt.write and one.term < last.term) != []

  val foundByNextLeader = lastArrival(last => last.verdict == Found and proposedInEarlierTerm(last))
  val proposedAgain = lastArrival(last => last.verdict == Proposed and proposedInEarlierTerm(last))
  val lateRefused = lastArrival(last => last.verdict == Late)
  val resumedRefuses = lastArrival(last => last.isResumed and last.verdict == Forgotten)
  val resumedProposes = lastArrival(last => last.isResumed and last.verdict == Proposed)
}
