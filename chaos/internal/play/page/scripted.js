// Turns a scenario's events into the same kind of faults that a plan has, so that both are drawn
// alike. It reads the events' fields, and never their text.

// These faults last to the end of the run, unless an event ends them.
const lasting = ['pause', 'suspend', 'hang', 'kill', 'cut', 'cut-replica', 'isolate', 'fail-writes', 'slow', 'late-write'];

const peersOf = (e) => e.peers?.split(', ') ?? [];

// endOf returns the event that ends the fault that e began, if any does.
const endOf = (e) => e.end ? run.Events[e.end] : undefined;

function scriptedFaults() {
  // A clock jump that corrects another one is not a fault of its own.
  const corrections = run.Events.filter((e) => e.fault === 'clock').map(endOf);
  const beginsFault = (e) => ['began', 'died'].includes(e.kind) && !corrections.includes(e);
  return run.Events.filter(beginsFault).map((e) => {
    const end = endOf(e);
    const openEnd = lasting.includes(e.fault_name) ? Infinity : e.at;
    const f = {client: e.actor, kind: e.fault_name, at: e.at, to: end?.at ?? openEnd};
    return {...f, labels: scriptedLabels(e, end) ?? [nameOf(f)]};
  });
}

// scriptedLabels returns labels for the fault that e began, longest first, or undefined if the
// fault's name says it all.
function scriptedLabels(e, end) {
  const during = (t) => e.at <= t && t <= (end?.at ?? Infinity);
  switch (e.fault_name) {
    case 'pause': {
      const acquiring = spans('asked', 'acquired', 'denied').some((wait) => wait.actor === e.actor && wait.at <= e.at && e.at < wait.to);
      return acquiring ? ['is paused before it reads the replies', 'is paused while acquiring'] : ['is paused'];
    }
    case 'forget':
      return promotionLabels(e);
    case 'late-write':
      return ['the network delays its write', 'write delayed'];
    case 'lose-reply':
      return [`loses a reply from ${e.peers}`];
    case 'cut':
      return partitionLabels(e);
    case 'kill': {
      if (end?.kind !== 'ended') return ['is down']; // a promotion has its own label
      const restart = nameOf({kind: end.fault_name});
      return end.at > e.at ? [`is down, then ${restart}`] : [`crashes and ${restart}`, restart];
    }
    case 'clock':
    case 'client-clock': {
      const amount = `${Math.abs(ms(e.amount_ns)) / 1000} s`, ahead = e.amount_ns > 0;
      if (!end) return [`its clock jumps ${amount} ${ahead ? 'ahead' : 'back'}`, `clock jumps ${ahead ? '+' : '-'}${amount}`];
      const wrong = `clock ${amount} ${ahead ? 'ahead' : 'behind'}`;
      const raisesTokens = ahead && repeatedToken() && stays.some((stay) => during(stay.at));
      return raisesTokens ? [`${wrong}; tokens follow the clock`, `${wrong}; tokens follow it`, wrong] : [wrong];
    }
  }
}

// promotionLabels describes a failover, which is drawn in the lane of the new master.
function promotionLabels(e) {
  const hasOwnLane = laneAt(e.actor, e.at) !== e.actor;
  if (hasOwnLane) return [`a replica of ${e.actor} becomes master`, 'replica promoted'];
  return ['fails over to its replica', 'fails over'];
}

// partitionLabels says which masters a client cannot reach, and what follows from that.
function partitionLabels(e) {
  const reachable = letters(plan.masters).filter((master) => !peersOf(e).includes(master));
  const from = `partitioned from ${reachable.length ? e.peers : plan.masters > 1 ? 'all masters' : 'the master'}`;
  const holds = stays.some((stay) => stay.actor === e.actor && stay.at <= e.at && e.at < stay.to);
  if (holds && reachable.length < quorumOf(plan)) return [`${from}, so it cannot extend its lease`, 'partitioned: cannot extend its lease', 'partitioned: cannot extend'];
  return reachable.length ? [`${from}, so it reaches only ${reachable.join(', ')}`, from] : [from];
}
