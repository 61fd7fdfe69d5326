package mutants

// All returns every mutant. Those of redlock/transport/memory are bugs of scripts/batch.lua, made in the model of a
// master that stands for it.
func All() []Mutant {
	return []Mutant{
		// Time.
		{
			Name: "no-validity-check", About: "a grant counts however long it took",
			File:   "redlock/grant.go",
			Old:    `	passed := g.claim.core.since(g.claim.start)`,
			New:    `	passed := time.Duration(0)`,
			Caught: "validity",
		},
		{
			Name: "no-validity-check-on-return", About: "validity is checked before the token is confirmed, and not after",
			File:   "redlock/attempt.go",
			Old:    `	case a.grant.activate(token):`,
			New:    `	case a.grant.activate(token) || true:`,
			Caught: "validity",
		},
		{
			Name: "lease-from-the-answer", About: "the lease is counted from the replies, not from before the request",
			File:   "redlock/attempt.go",
			Old:    `	token, err := a.chooseToken(ctx)`,
			New:    `	c.start = c.core.clock.Now();	token, err := a.chooseToken(ctx)`,
			Caught: "validity",
		},
		{
			Name: "wall-clock", About: "elapsed time is read from the wall clock alone",
			File:   "clock/clock.go",
			Old:    `	return max(r.Boot-earlier.Boot, r.Wall.Sub(earlier.Wall))`,
			New:    `	return r.Wall.Sub(earlier.Wall)`,
			Caught: "validity",
		},
		{
			Name: "no-drift", About: "validity is the whole TTL: nothing is given away for clocks that run at different rates",
			File:   "redlock/options.go",
			Old:    `	return ttl - time.Duration(float64(ttl)*s.driftFactor) - driftFloor`,
			New:    `	return ttl`,
			Caught: "validity",
		},
		{
			Name: "no-loss-timer", About: "the lock's context does not end with its lease",
			File:   "redlock/lease.go",
			Old:    `	if !watched {`,
			New:    `	if !watched && false {`,
			Caught: "validity",
		},
		{
			Name: "loss-timer-for-a-whole-lease", About: "the loss timer runs for a whole lease from when it is set, not for what is left",
			File:   "redlock/lease.go",
			Old:    `AfterFunc(left, s.expire)`,
			New:    `AfterFunc(s.settings.validity(s.ttl), s.expire)`,
			Caught: "validity",
			Search: "mixed",
		},
		{
			Name: "context-lags", About: "the lock's context ends when its timer has run, not when the lock does",
			File: "redlock/context.go",
			Old: `c.endIfLost()
	return c.Context.Err()`,
			New:    `return c.Context.Err()`,
			Caught: "validity",
		},
		{
			Name: "only-one-context-ends", About: "the contexts of re-entrant handles outlive the lock",
			File:   "redlock/lease.go",
			Old:    `	contexts := s.contexts`,
			New:    `	contexts := s.contexts[:min(len(s.contexts), 1)]`,
			Caught: "validity",
			Search: "mixed",
		},
		{
			Name: "locks-context-lags", About: "the context of several locks does not end with the first of them",
			File:   "redlock/all.go",
			Old:    `l.attach(ls.ctx)`,
			New:    `_ = l`,
			Caught: "validity",
			Search: "mixed",
		},
		{
			Name: "expiry-is-no-end", About: "a lock whose lease has run out comes back with the next extension",
			File: "redlock/lease.go",
			Old: `	if s.ended == nil {
		s.ended = kind`,
			New: `	if s.ended == nil && kind != ErrExpired {
		s.ended = kind`,
			Caught: "validity",
		},

		// Quorums.
		{
			Name: "half-a-quorum", About: "n/2 masters are enough",
			File:   "quorum/quorum.go",
			Old:    `return max(n, 0)/2 + 1 }`,
			New:    `return max(n, 0) / 2 }`,
			Caught: "exclusion",
		},
		{
			Name: "quorum-of-the-reachable", About: "masters that failed do not count among those of which a majority is needed",
			File:   "redlock/round.go",
			Old:    `return r.Won(), r.maxCounter`,
			New:    `return r.Yes() > r.answers()/2, r.maxCounter`,
			Caught: "exclusion",
		},
		{
			Name: "waits-for-the-silent", About: "a client that has met a rival waits for silent masters all the same",
			File:   "redlock/round.go",
			Old:    `return r.hurried != nil &&`,
			New:    `return false &&`,
			Caught: "progress",
		},
		{
			Name: "waits-for-the-slowest", About: "an attempt waits for all masters, when the outcome is long known",
			File:   "redlock/attempt.go",
			Old:    `r.wait(ctx, untilWonOrTaken)`,
			New:    `r.wait(ctx, rule{decided: func(b *ballot) bool { return b.Pending() == 0 }})`,
			Caught: "progress",
		},

		// Release and undo.
		{
			Name: "blind-del", About: "a release deletes the key whoever holds it",
			File:   "redlock/transport/memory/script.go",
			Old:    `!leaves && lock.is(r.Value)`,
			New:    `!leaves`,
			Caught: "exclusion",
		},
		{
			Name: "no-undo", About: "a failed attempt leaves its keys behind",
			File:   "redlock/attempt.go",
			Old:    `	a.rollback(ctx)`,
			New:    ``,
			Caught: "tidiness",
		},
		{
			Name: "undo-of-the-known", About: "a failed attempt is undone only where it is known to have been granted",
			File:   "redlock/attempt.go",
			Old:    `	a.grant.claim.giveUp(0)`,
			New:    `	masters = granted`,
			Caught: "tidiness",
		},
		{
			Name: "no-follow-up", About: "a release that a master did not confirm is not repeated",
			File:   "redlock/claim.go",
			Old:    `c.repeatRelease(missed, false)`,
			New:    ``,
			Caught: "tidiness",
			Search: "lost",
		},
		{
			Name: "one-value", About: "all attempts of a client share one value",
			File:   "redlock/attempt.go",
			Old:    `	a := new(attempt)`,
			New:    `	a := new(attempt); value = s.owner`,
			Caught: "tokens",
			Search: "mixed",
		},

		// Tokens.
		{
			Name: "confirm-anybodys", About: "a token is confirmed on masters that do not hold our value any more",
			File: "redlock/transport/memory/script.go",
			Old: `	ours := held && lock.is(r.Value)
	creates := r.Op == transport.OpAcquire || r.Op == transport.OpRepair
`,
			New: `	ours := held && lock.is(r.Value) || r.Op == transport.OpConfirm
	creates := r.Op == transport.OpAcquire || r.Op == transport.OpRepair || r.Op == transport.OpConfirm
`,
			Caught: "tokens",
		},
		{
			Name: "confirm-below-the-counter", About: "a token is confirmed on masters that have counted beyond it",
			File:   "redlock/transport/memory/script.go",
			Old:    `		if n > r.Token {`,
			New:    `		if false {`,
			Caught: "tokens",
			Search: "counters-repeats",
		},
		{
			Name: "fast-path-on-unequal", About: "the largest counter is the token, without a confirmation, also where they differ",
			File:   "redlock/attempt.go",
			Old:    `case equal && top > 0:`,
			New:    `case (equal || true) && top > 0:`,
			Caught: "tokens",
			Search: "counters-lost",
		},
		{
			Name: "no-second-confirmation", About: "after a refused confirmation, the larger counter is the token without a confirmation",
			File:   "redlock/attempt.go",
			Old:    `		token = top`,
			New:    `		if token > 0 { return top, nil }; token = top`,
			Caught: "tokens",
			Search: "counters-lost",
		},
		{
			Name: "no-counting", About: "an acquire does not raise the counter",
			File:   "redlock/transport/memory/script.go",
			Old:    `		n = max(n+1, `,
			New:    `		n = max(n, `,
			Caught: "tokens",
		},
		{
			Name: "token-from-the-clock", About: "the token is the client's own proposal",
			File:   "redlock/attempt.go",
			Old:    `	token, err := a.chooseToken(ctx)`,
			New:    `	token, err := a.chooseToken(ctx); token = a.round.Token`,
			Caught: "tokens",
		},
		{
			Name: "constant-token", About: "every grant has token 1",
			File:   "redlock/attempt.go",
			Old:    `	token, err := a.chooseToken(ctx)`,
			New:    `	token, err := a.chooseToken(ctx); token = min(token, 1)`,
			Caught: "damage",
		},
		{
			Name: "no-proposal", About: "tokens come from the counters alone: a master's lost memory is enough to repeat one",
			File:   "redlock/attempt.go",
			Old:    `max(c.core.masters.Time(r.start), 1)`,
			New:    `0`,
			Caught: "tokens",
		},
		{
			Name: "counter-expires-with-the-lock", About: "counters are kept for a lease only",
			File:   "redlock/transport/memory/script.go",
			Old:    `life := r.Retention.`,
			New:    `life := r.TTL.`,
			Caught: "tokens",
		},
		{
			Name: "latest-retention-wins", About: "a client with a short retention lets a counter expire early, for all clients",
			File:   "redlock/transport/memory/script.go",
			Old:    `			next.expires = max(next.expires, old.expires)`,
			New:    ``,
			Caught: "tokens",
			Search: "short-retention",
		},

		// Masters that have restarted.
		{
			Name: "no-rejoin-delay", About: "a master that has restarted counts at once",
			File:   "redlock/ballot.go",
			Old:    `return max(needed-uptime, 0)`,
			New:    `return min(needed, 0)`,
			Caught: "exclusion",
		},
		{
			Name: "uptime-remembered", About: "the uptimes are asked for until the first grant, and not with each request",
			File:   "redlock/attempt.go",
			Old:    `return &a.handle, nil`,
			New:    `c.settings.rejoinDelay = 0; return &a.handle, nil`,
			Caught: "exclusion",
			Search: "rejoin",
		},
		{
			Name: "young-masters-extend", About: "a master that has restarted counts for extensions at once",
			File:   "redlock/claim.go",
			Old:    `op < transport.OpRepair`,
			New:    `op < transport.OpExtend`,
			Caught: "validity",
			Search: "rejoin-extending",
		},
		{
			Name: "no-repair-after-restart", About: "a master that has restarted empty is not given the key back, and counts again without it",
			File:   "redlock/claim.go",
			Old:    `life <= 0`,
			New:    `true`,
			Caught: "endurance",
			Search: "rejoin-restarts",
		},

		// Leases on the masters.
		{
			Name: "set-without-nx", About: "an acquire overwrites another's key",
			File:   "redlock/transport/memory/script.go",
			Old:    `	if !ours && (held || !creates) {`,
			New:    `	if !ours && (held || !creates) && r.Op != transport.OpAcquire {`,
			Caught: "exclusion",
		},
		{
			Name: "longer-on-the-masters", About: "masters keep the lock for three times its lease",
			File:   "redlock/transport/memory/script.go",
			Old:    `text: r.Value, expires: expiry(ms, r.TTL.`,
			New:    `text: r.Value, expires: expiry(ms, 3*r.TTL.`,
			Caught: "progress",
		},

		// Extension.
		{
			Name: "extension-creates", About: "an extension creates the key where it does not find it",
			File: "redlock/transport/memory/script.go",
			Old: `	ours := held && lock.is(r.Value)
	creates := r.Op == transport.OpAcquire || r.Op == transport.OpRepair
`,
			New: `	ours := held && lock.is(r.Value)
	creates := r.Op != transport.OpConfirm && r.Op != transport.OpRelease
`,
			Caught: "tidiness",
			Search: "mixed",
		},
		{
			Name: "extension-of-nothing", About: "an extension prolongs the holder's lease and not the masters'",
			File: "redlock/transport/memory/script.go",
			Old: `		s.prolong(r.Name, r.TTL, ms)
`,
			New:    ``,
			Caught: "exclusion",
		},
		{
			Name: "extension-shortens", About: "an extension that arrives after one for a longer lease shortens it",
			File:   "redlock/transport/memory/script.go",
			Old:    `max(e.expires, expiry(now, ttl.Milliseconds()))`,
			New:    `expiry(now, ttl.Milliseconds())`,
			Caught: "exclusion",
			Search: "mixed",
		},
		{
			Name: "failed-extension-counts", About: "an extension that too few masters answered prolongs the lease",
			File:   "redlock/extend.go",
			Old:    `	err := r.fail(kind)`,
			New:    `	err := r.fail(kind); _ = kind == ErrNoQuorum && e.lease.prolong(r.start, r.TTL)`,
			Caught: "validity",
		},
		{
			Name: "repaired-count", About: "masters that had lost the key and were given it back count for the quorum of an extension",
			File: "redlock/round.go",
			Old:  `	r.count(master, reply, rejoining)`,
			New: `	if r.Op == transport.OpExtend && reply.Status == transport.Gone {
		reply.Status = transport.Done
	}
	r.count(master, reply, rejoining)`,
			Caught: "validity",
		},
		{
			Name: "extension-adds-up", About: "an extension adds a lease to the old one's end instead of counting from its own start",
			File:   "redlock/lease.go",
			Old:    `s.start, s.ttl = start, ttl`,
			New:    `s.ttl += ttl`,
			Caught: "validity",
		},
		{
			Name: "no-limit", About: "automatic extension goes beyond its limit",
			File:   "redlock/extend.go",
			Old:    `e.extend(core.lifetime, s.extendLimit)`,
			New:    `e.extend(core.lifetime, clock.Forever)`,
			Caught: "validity",
		},
		{
			Name: "no-repair", About: "masters that lost the key are not given it back",
			File:   "redlock/claim.go",
			Old:    `life <= 0`,
			New:    `true`,
			Caught: "endurance",
		},
		{
			Name: "extends-too-late", About: "the first extension comes in time, the others once a TTL",
			File:   "redlock/extend.go",
			Old:    `pause := s.ttl / 3`,
			New:    `pause := s.ttl`,
			Caught: "endurance",
		},
		{
			Name: "extension-steals", About: "an extension prolongs the key whoever holds it, and makes it its own",
			File: "redlock/transport/memory/script.go",
			Old:  `	if !ours && (held || !creates) {`,
			New: `	if held && !ours && r.Op == transport.OpExtend {
		s.put(entry{key: r.Name, text: r.Value, expires: expiry(ms, r.TTL.Milliseconds())})
		return transport.Reply{Token: r.Token}
	}
	if !ours && (held || !creates) {`,
			Caught: "tidiness",
			Search: "extending-late",
		},
		{
			Name: "taken-is-no-end", About: "the holder is not told that a majority holds another's value, until its lease runs out",
			File:   "redlock/extend.go",
			Old:    `kind, ends = ErrLost, true`,
			New:    `kind = ErrLost`,
			Caught: "validity",
		},
		{
			Name: "loss-is-no-end", About: "the holder is not told that a majority has lost its key, until its lease runs out",
			File:   "redlock/extend.go",
			Old:    `kind, ends = ErrExpired, true`,
			New:    `kind = ErrExpired`,
			Caught: "validity",
		},

		// Batches.
		{
			Name: "replies-in-another-order", About: "the replies to a batch are given to its requests in the wrong order",
			File:   "redlock/transport/queue.go",
			Old:    `		call.receiver.Receive(q.index, call.Reply)`,
			New:    `		call.receiver.Receive(q.index, q.batch[len(q.batch)-1-i].Reply)`,
			Caught: "endurance",
			Search: "neighbors",
		},
		{
			Name: "release-overtakes", About: "a release goes to the front of the queue, before the acquire that it is for",
			File: "redlock/transport/queue.go",
			Old:  `	q.waiting = append(q.waiting, call)`,
			New: `	if q.waiting = append(q.waiting, call); call.Op == OpRelease {
		q.waiting = append([]Call{call}, q.waiting[:len(q.waiting)-1]...)
	}`,
			Caught: "tidiness",
			Search: "lost",
		},
		{
			Name: "one-fails-all", About: "a request that a master refuses with an error fails the whole batch",
			File: "redlock/transport/queue.go",
			Old: `	for i := range q.batch {
		call := &q.batch[i]
`,
			New: `	for _, failed := range q.batch {
		for i := range q.batch {
			if failed.Reply.Err != nil {
				q.batch[i].Reply = failed.Reply
			}
		}
	}
	for i := range q.batch {
		call := &q.batch[i]
`,
			Caught: "progress",
			Search: "neighbors",
		},
		{
			Name: "repair-after-release", About: "a lock is repaired that has been released meanwhile",
			File: "redlock/claim.go",
			Old:  `	life = life.Truncate(time.Millisecond)`,
			New: `	if life = life.Truncate(time.Millisecond); life > 0 && c.released.Load() {
		c.prepare(new(round), transport.OpRepair, c.token, life).sendTo(masters)
	}`,
			Caught: "tidiness",
			Search: "released-while-extended",
		},
		{
			Name: "late-reply-lost", About: "a reply that comes after the timeout is not passed on",
			File: "redlock/transport/queue.go",
			Old:  `		call.receiver.Receive(q.index, call.Reply)`,
			New: `		if call.deadline > q.clock.Now().Boot {
			call.receiver.Receive(q.index, call.Reply)
		}`,
			Caught: "tidiness",
			Search: "lost",
		},

		// The resource.
		{
			Name: "guard-backwards", About: "the guard refuses the newer token",
			File:   "redlock/fence/memory.go",
			Old:    `	if token < g.seen {`,
			New:    `	if token > g.seen {`,
			Caught: "refusals",
		},
		{
			Name: "guard-refuses-equal", About: "the guard refuses a holder's second operation",
			File:   "redlock/fence/memory.go",
			Old:    `	if token < g.seen {`,
			New:    `	if token <= g.seen {`,
			Caught: "refusals",
		},
		{
			Name: "guard-forgets", About: "the guard does not remember what it has seen",
			File:   "redlock/fence/memory.go",
			Old:    `	g.seen = token`,
			New:    ``,
			Caught: "damage",
		},
	}
}
