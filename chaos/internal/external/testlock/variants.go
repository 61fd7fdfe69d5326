package testlock

import (
	"context"
	"errors"
	"math/bits"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
)

// variants maps each variant's name to a function that applies it to a lock.
var variants = map[string]func(*lock){
	// Correct variants.
	"in-turn":       func(l *lock) { l.inTurn = true },
	"rounds-up":     func(l *lock) { l.set = l.command("SET", value{}, "NX", "EX", (l.ms()+999)/1000) },
	"adds-seconds":  func(l *lock) { l.set = l.command("SET", value{}, "NX", "EX", (l.ms()+999)/1000+1) },
	"looks-first":   func(l *lock) { l.set = all(l.isFree, l.set) },
	"no-extend":     func(l *lock) { l.extended = func(votes) bool { return false } },
	"fail-fast":     failFast,
	"retries":       func(l *lock) { l.retries = 2 },
	"slow-retries":  slowRetries,
	"small-drift":   func(l *lock) { l.drift = 2 * time.Millisecond },
	"restores-keys": restoresKeys,
	"slow-start":    slowStart,
	"leaves-a-key":  leavesAKey,
	"gives-up-once": givesUpOnce,
	"master-time":   masterTime,
	"stored-tokens": storedTokens,
	"reentrant":     func(l *lock) { l.reenters = func() bool { return time.Now().Before(l.until) } },
	"rejoin-delay":  rejoinDelay,
	"breaker":       func(l *lock) { l.addBreaker(time.Second) },

	// Each of these is correct on a single master, but the combination is not.
	"unchecked":   func(l *lock) { l.unchecked = true },
	"token-after": func(l *lock) { l.set = all(l.set, l.incrementToken()) },

	// The remaining variants are buggy.
	"no-nx":           func(l *lock) { l.set = l.overwrite() },
	"exists-then-set": func(l *lock) { l.set = all(l.isFree, l.overwrite()) },
	"set-then-verify": func(l *lock) { l.set = all(l.isFree, l.overwrite(), l.isOwn) },
	"setnx-expire":    func(l *lock) { l.set = all(l.command("SETNX", value{}), l.command("PEXPIRE", l.ms())) },
	"no-expiry":       func(l *lock) { l.set = l.command("SETNX", value{}) },
	"ms-as-seconds":   func(l *lock) { l.set = l.command("SET", value{}, "NX", "EX", l.ms()) },
	"seconds-as-ms":   func(l *lock) { l.set = l.command("SET", value{}, "NX", "PX", l.ms()/1000) },
	"half-lease":      func(l *lock) { l.set = l.command("SET", value{}, "NX", "PX", l.ms()/2) },
	"from-reply":      func(l *lock) { l.fromReply = true },
	"getset":          func(l *lock) { l.useTimestamps(l.isPast("GETSET", timestamp{})) },
	"deletes-expired": func(l *lock) { l.useTimestamps(all(l.command("DEL"), l.command("SETNX", timestamp{}))) },

	"held-flag":      func(l *lock) { l.reenters = func() bool { return true } },
	"reentry-renews": reentryRenews,
	"first-answer":   func(l *lock) { l.inTurn, l.firstAnswer = true, true },
	"first-at-start": firstAtStart,
	"no-timeouts":    func(l *lock) { l.setTimeout(time.Hour) },

	"value-of-client": func(l *lock) { l.begin(); l.begin = func() {} },
	"constant-value":  func(l *lock) { l.begin = func() { l.value = "locked" } },
	"blind-del":       func(l *lock) { l.remove = l.command("DEL") },
	"get-then-del":    func(l *lock) { l.remove = all(l.isOwn, l.command("DEL")) },
	"no-release":      func(l *lock) { l.remove = all() },
	"no-cleanup":      func(l *lock) { l.cleanUp = func() {} },
	"known-grants":    releaseKnownGrants,

	"blind-extend":    func(l *lock) { l.renew = l.command("PEXPIRE", l.ms()) },
	"extend-by-set":   func(l *lock) { l.renew = l.command("SET", value{}, "XX", "PX", l.ms()) },
	"get-then-expire": func(l *lock) { l.renew = all(l.isOwn, l.command("PEXPIRE", l.ms())) },
	"revives":         func(l *lock) { l.renew = either(l.renew, l.set) },
	"local-extend":    func(l *lock) { l.renew = all() },
	"extend-on-any":   func(l *lock) { l.extended = func(v votes) bool { return v.yes > 0 } },

	"small-quorum":      func(l *lock) { l.granted = func(v votes) bool { return v.yes >= v.all/2 } },
	"quorum-of-replies": func(l *lock) { l.granted = func(v votes) bool { return v.yes > (v.all-v.failed)/2 } },
	"errors-grant":      func(l *lock) { l.granted = func(v votes) bool { return v.yes+v.failed > v.all/2 } },
	"needs-all":         func(l *lock) { l.granted = func(v votes) bool { return v.yes == v.all } },
	"never-grants":      func(l *lock) { l.granted = func(votes) bool { return false } },

	"quorum-at-start":   quorumAtStart,
	"timeouts-grant":    func(l *lock) { l.set = ignoringTimeouts(l.set) },
	"replies-grant":     func(l *lock) { l.granted = majorityReplied },
	"votes-add-up":      func(l *lock) { l.granted = addingUp(new(uint)) },
	"retries-add-up":    retriesAddUp,
	"no-drift":          func(l *lock) { l.drift = 0 },
	"after-first-reply": afterFirstReply,

	"adds-drift":       func(l *lock) { l.drift = -l.drift },
	"free-timeouts":    func(l *lock) { l.set = l.notCountingTimeouts(l.set) },
	"stops-at-refusal": func(l *lock) { l.granted = majorityWithoutRefusal },

	"cleans-after-error":   func(l *lock) { l.cleanUpIf(func(v votes) bool { return v.failed > 0 || majority(v) }) },
	"cleans-only-minority": func(l *lock) { l.cleanUpIf(func(v votes) bool { return !majority(v) }) },
	"cleans-blindly":       cleanBlindly,

	"extension-without-drift": func(l *lock) {
		l.extended = func(v votes) bool {
			l.extraLease = l.drift
			return majority(v)
		}
	},
	"extension-free-timeouts": func(l *lock) { l.renew = l.notCountingTimeouts(l.renew) },
	"extension-unchecked": func(l *lock) {
		l.extended = func(v votes) bool {
			l.unchecked = true
			return majority(v)
		}
	},
	"extension-stops-at-refusal": func(l *lock) { l.extended = majorityWithoutRefusal },
	"extension-by-most-replies": func(l *lock) {
		l.extended = func(v votes) bool { return majorityReplied(v) && v.yes > (v.all-v.failed)/2 }
	},

	"cleans-known-grants":    cleanKnownGrants,
	"release-ends-at-error":  func(l *lock) { l.releaseUntil(func(v votes) bool { return v.failed > 0 }) },
	"release-ends-at-quorum": func(l *lock) { l.releaseUntil(majority) },

	"replies-extend":    func(l *lock) { l.extended = majorityReplied },
	"timeouts-extend":   func(l *lock) { l.renew = ignoringTimeouts(l.renew) },
	"extensions-add-up": func(l *lock) { l.extended = addingUp(new(uint)) },
	"extend-needs-all":  func(l *lock) { l.extended = func(v votes) bool { return v.yes == v.all } },

	"extension-cleans-after-error":   func(l *lock) { l.extended = l.cleaningUp(0, failures) },
	"extension-cleans-after-refusal": func(l *lock) { l.extended = l.cleaningUp(0, refusals) },
	"extension-cleans-later":         func(l *lock) { l.extended = l.cleaningUp(l.ttl/2, failures) },
	"extension-always-cleans": func(l *lock) {
		l.extended = l.cleaningUp(l.ttl/5, func(v votes) int { return v.all })
	},
	"grant-cleans-later":         func(l *lock) { l.granted = l.cleaningUp(l.ttl/5, failures) },
	"grant-cleans-after-refusal": func(l *lock) { l.granted = l.cleaningUp(l.ttl/5, refusals) },
	"prolongs-anyway":            prolongsAnyway,
	"extension-keeps-end":        extensionKeepsEnd,
	"extends-once":               extendsOnce,
	"extends-only-long-leases":   extendsOnlyLongLeases,

	"breaker-shrinks-quorum":      func(l *lock) { l.granted = l.addBreaker(time.Second).majorityOfTrusted },
	"breaker-shrinks-after-grant": func(l *lock) { l.granted = l.addBreaker(time.Second).majorityThenShrink },
	"breaker-shrinks-extension":   func(l *lock) { l.extended = l.addBreaker(time.Second).majorityOfTrusted },
	"breaker-fails-open":          func(l *lock) { l.granted = l.addBreaker(time.Second).majorityOrNoneTrusted },
	"breaker-skips-release":       func(l *lock) { l.remove = l.addBreaker(10 * time.Second).guard(l.remove) },
	"breaker-never-closes":        func(l *lock) { l.addBreaker(24 * time.Hour) },

	"unreloaded-release":   func(l *lock) { l.remove = all(l.scriptLoadedOnce(), l.remove) },
	"unreloaded-extension": func(l *lock) { l.renew = all(l.scriptLoadedOnce(), l.renew) },

	"token-before": func(l *lock) { l.set = all(l.incrementToken(), l.set) },
	"local-token": func(l *lock) {
		l.granted = func(v votes) bool {
			l.token++
			return majority(v)
		}
	},
}

func (l *lock) overwrite() step { return l.command("SET", value{}, "PX", l.ms()) }

func (l *lock) setTimeout(d time.Duration) {
	for i, m := range l.masters {
		l.masters[i] = m.WithTimeout(d)
	}
}

// reentryRenews starts a new lease on reentry without contacting the masters.
func reentryRenews(l *lock) {
	l.reenters = func() bool { return time.Now().Before(l.until) && l.lease(all(), majority) }
}

// slowStart delays the first request to each master by 300 ms, as a busy machine might. With a
// short lease, the request times out.
func slowStart(l *lock) {
	var slow sync.Map
	l.set = all(func(m *redis.Client) error {
		if _, asked := slow.LoadOrStore(m, true); asked {
			return nil
		}
		if err := l.send(m, "BLPOP", "no list", 0.3).Err(); !errors.Is(err, redis.Nil) {
			return err
		}
		return nil
	}, l.set)
}

// leavesAKey fails the first attempt as if it had timed out, and skips the middle master when
// cleaning up after it.
func leavesAKey(l *lock) {
	first := true
	l.granted = func(v votes) bool { return majority(v) && !first }
	l.cleanUp = func() {
		unlessSkipped := func(m *redis.Client) error {
			return refuseUnless(!first || m != l.masters[len(l.masters)/2])
		}
		l.ask(all(unlessSkipped, l.remove))
		first = false
	}
}

// givesUpOnce fails the first extension that encounters a faulty master, as if it had timed out.
// The client then abandons that lease.
func givesUpOnce(l *lock) {
	gaveUp := false
	l.extended = func(v votes) bool {
		if gaveUp || v.yes == v.all {
			return majority(v)
		}
		gaveUp, l.until = true, time.Time{}
		l.release()
		return false
	}
}

// firstAtStart uses only the first master that responds at startup.
func firstAtStart(l *lock) {
	for len(l.masters) > 1 && l.send(l.masters[0], "PING").Err() != nil {
		l.masters = l.masters[1:]
	}
	l.masters = l.masters[:1]
}

// useTimestamps stores the lease expiry as the value of a key with no TTL. A client takes over the
// key once that time has passed.
func (l *lock) useTimestamps(takeOver step) {
	l.set = either(l.command("SETNX", timestamp{}), all(l.isPast("GET"), takeOver))
	l.remove, l.cleanUp = l.command("DEL"), func() {}
}

// masterTime stores the lease expiry, on the master's clock, in a second key. Neither key has a
// TTL.
func masterTime(l *lock) {
	const script = `local time = redis.call('TIME')
		local now = time[1] * 1000 + math.floor(time[2] / 1000)
		if redis.call('GET', KEYS[1]) and now <= tonumber(redis.call('GET', KEYS[2])) then return 0 end
		return redis.call('MSET', KEYS[1], ARGV[1], KEYS[2], string.format('%.0f', now + ARGV[2]))`
	l.set = func(m *redis.Client) error {
		return l.send(m, "EVAL", script, 2, l.key, l.key+":end", value{}, l.ms()).Err()
	}
	l.extended = func(votes) bool { return false }
	l.renew = all()
}

func (l *lock) counter() string { return l.key + ":counter" }

// incrementToken returns a step that increments a master's counter. The largest counter becomes the
// token.
func (l *lock) incrementToken() step {
	var mu sync.Mutex
	return func(m *redis.Client) error {
		n, err := l.send(m, "INCR", l.counter()).Int64()
		mu.Lock()
		defer mu.Unlock()
		l.token = max(l.token, n)
		return err
	}
}

// storedTokens writes the token back to a majority before granting the lock.
func storedTokens(l *lock) {
	l.set = all(l.set, l.incrementToken())
	l.granted = func(v votes) bool {
		return majority(v) && majority(l.ask(l.ifOwn("SET", l.counter(), l.token)))
	}
}

// releaseKnownGrants releases the lock only on masters whose grant was received.
func releaseKnownGrants(l *lock) {
	var granted sync.Map
	l.set = all(l.set, func(m *redis.Client) error {
		granted.Store(m, true)
		return nil
	})
	l.remove = all(func(m *redis.Client) error {
		_, known := granted.LoadAndDelete(m)
		return refuseUnless(known)
	}, l.remove)
}

// cleanKnownGrants is like releaseKnownGrants but affects only the cleanup after a failed attempt.
func cleanKnownGrants(l *lock) {
	everywhere := l.remove
	releaseKnownGrants(l)
	known := l.remove
	l.remove = func(m *redis.Client) error {
		known(m) // clear the recorded grant
		return everywhere(m)
	}
	l.cleanUp = func() { l.ask(known) }
}

func (l *lock) releaseUntil(enough func(votes) bool) {
	l.inTurn = true
	l.release = func() { l.askUntil(l.remove, enough) }
}

// failFast skips the remaining masters once the result is known.
func failFast(l *lock) {
	l.inTurn = true
	l.enough = func(v votes) bool { return majority(v) || v.failed > v.all/2 }
}

// restoresKeys recreates missing keys during an extension, which must complete within the old
// lease.
func restoresKeys(l *lock) {
	l.renew = either(l.renew, l.set)
	l.extended = func(v votes) bool { return majority(v) && time.Now().Before(l.until) }
}

// quorumAtStart counts only the masters that respond at startup.
func quorumAtStart(l *lock) {
	l.masters = slices.DeleteFunc(l.masters, func(m *redis.Client) bool {
		return l.send(m, "PING").Err() != nil
	})
}

// majorityReplied reports whether a majority replied and at least one master agreed.
func majorityReplied(v votes) bool { return v.yes > 0 && v.all-v.failed > v.all/2 }

// ignoringTimeouts wraps s so that a timeout counts as agreement.
func ignoringTimeouts(s step) step {
	return func(m *redis.Client) error {
		if err := s(m); !os.IsTimeout(err) {
			return err
		}
		return nil
	}
}

// addingUp accumulates votes across rounds until they form a majority.
func addingUp(agreed *uint) func(votes) bool {
	return func(v votes) bool {
		*agreed |= v.agreed
		v.yes = bits.OnesCount(*agreed)
		if majority(v) {
			*agreed = 0
		}
		return majority(v)
	}
}

// slowRetries waits so long between attempts that an acquisition outlasts another client's lease.
func slowRetries(l *lock) {
	cleanUp := l.cleanUp
	l.retries = 2
	l.cleanUp = func() {
		cleanUp()
		time.Sleep(l.ttl * 6 / 10)
	}
}

// retriesAddUp carries votes over to the retry within an acquisition, but no further.
func retriesAddUp(l *lock) {
	var agreed uint
	retry, count := false, addingUp(&agreed)
	l.retries = 1
	l.granted = func(v votes) bool {
		if !retry {
			agreed = 0
		}
		granted := count(v)
		retry = !retry && !granted
		return granted
	}
}

// afterFirstReply measures the lease from the first master's reply.
func afterFirstReply(l *lock) {
	set := l.set
	l.inTurn = true
	l.set = func(m *redis.Client) error {
		start := time.Now()
		err := set(m)
		if m == l.masters[0] {
			l.drift = l.ttl/100 - time.Since(start) // add this round trip back to the lease
		}
		return err
	}
}

func majorityWithoutRefusal(v votes) bool { return majority(v) && v.yes+v.failed == v.all }

// notCountingTimeouts wraps s so that time spent waiting for an unresponsive master is not deducted
// from the lease.
func (l *lock) notCountingTimeouts(s step) step {
	l.inTurn = true
	return func(m *redis.Client) error {
		start := time.Now()
		err := s(m)
		if os.IsTimeout(err) {
			l.extraLease += time.Since(start)
		}
		return err
	}
}

// cleanUpIf cleans up after a failed attempt only if its votes satisfy needed.
func (l *lock) cleanUpIf(needed func(votes) bool) {
	var last votes
	l.granted = func(v votes) bool { last = v; return majority(v) }
	l.cleanUp = func() {
		if needed(last) {
			l.release()
		}
	}
}

// cleanBlindly cleans up after a failed attempt by sending a plain DEL to every master that did not
// refuse it.
func cleanBlindly(l *lock) {
	var refused sync.Map
	set := l.set
	l.set = func(m *redis.Client) error {
		err := set(m)
		refused.Store(m, errors.Is(err, redis.Nil))
		return err
	}
	mayBeOwn := func(m *redis.Client) error {
		wasRefused, _ := refused.Load(m)
		return refuseUnless(wasRefused == false)
	}
	l.cleanUp = func() { l.ask(all(mayBeOwn, l.command("DEL"))) }
}

func failures(v votes) int { return v.failed }
func refusals(v votes) int { return v.all - v.yes - v.failed }

// cleaningUp returns a majority check that also deletes the keys, after delay, if the function
// disagreeing returns a nonzero count.
func (l *lock) cleaningUp(delay time.Duration, disagreeing func(votes) int) func(votes) bool {
	return func(v votes) bool {
		if disagreeing(v) == 0 {
			return majority(v)
		}
		if delay == 0 {
			l.release()
		} else {
			time.AfterFunc(delay, l.release)
		}
		return majority(v)
	}
}

// prolongsAnyway advances the lease expiry even if the extension fails.
func prolongsAnyway(l *lock) {
	l.extended = func(v votes) bool {
		if !majority(v) {
			l.until = time.Now().Add(l.ttl)
		}
		return majority(v)
	}
}

// extensionKeepsEnd renews the keys but leaves the client's lease expiry unchanged.
func extensionKeepsEnd(l *lock) {
	l.extended = func(v votes) bool {
		l.extraLease = time.Until(l.until) - (l.ttl - l.drift)
		return majority(v)
	}
}

func extendsOnce(l *lock) {
	extensions := 0
	l.extended = func(v votes) bool { extensions++; return majority(v) && extensions == 1 }
}

func extendsOnlyLongLeases(l *lock) {
	l.extended = func(v votes) bool { return majority(v) && l.ttl > 5*time.Second }
}

// scriptLoadedOnce returns a step that runs a script, which it loads only on first use of a master.
func (l *lock) scriptLoadedOnce() step {
	const script = "return 1"
	var loaded sync.Map
	return func(m *redis.Client) error {
		if _, ok := loaded.LoadOrStore(m, true); !ok {
			l.send(m, "SCRIPT", "LOAD", script)
		}
		return l.send(m, "EVALSHA", redis.NewScript(script).Hash(), 0).Err()
	}
}

// rejoinDelay sets no key on a master for six leases after the client has noticed its restart.
func rejoinDelay(l *lock) {
	var runIDs, restarts sync.Map
	l.set = all(func(m *redis.Client) error {
		id := m.InfoMap(context.Background(), "server").Item("Server", "run_id")
		if old, ok := runIDs.Swap(m, id); ok && old != id {
			restarts.Store(m, time.Now())
		}
		restart, ok := restarts.Load(m)
		return refuseUnless(!ok || time.Since(restart.(time.Time)) > 6*l.ttl)
	}, l.set)
}
