//go:build !race

package transport_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/inject"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// These tests check the real script's tokens. The first two run random histories with the real client,
// under the assumptions of docs/design/proofs/tokens.md: client clocks may show any time, counters
// expire, and any old request may arrive again.
//
// An acquire proposes the current time, in microseconds, as its token. A master accepts a proposal
// only within Tolerance of its own clock, and keeps the last token in a counter until its retention
// ends.

const (
	day  = 24 * time.Hour
	year = 365 * day

	// maxStepBack is how far a master's clock may jump back: just less than the default retention allows.
	maxStepBack = redlock.DefaultFenceRetention - 2*transport.Tolerance - time.Millisecond

	// If counters are lost, the masters' clocks stay within this of each other.
	maxSpread = 5 * time.Second
)

var epoch = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

func TestScriptKeepsTokensInOrder(t *testing.T) {
	const histories = 100

	violation, grants := searchTokens(t, transport.Script, histories)

	assert.Empty(t, violation, "after %d grants", grants)
	assert.GreaterOrEqual(t, grants, 500, "too few grants to show anything")
}

// A reader's repair arrives an hour late, and restores the list of readers with its old token. A
// writer may have had a larger token meanwhile, and the master cannot tell, because the counter has
// expired. A new reader must therefore not join that list and share its token.
func TestLateRepairGivesNoReaderAStaleToken(t *testing.T) {
	m := newLuaMaster(&history{interpreter: newInterpreter(t, transport.Script)})
	run := func(op transport.Op, value string, token transport.Token) transport.Reply {
		return m.run(&transport.Request{
			Op: op, Shared: true, Name: "lock", Value: value, Token: token,
			TTL: time.Second, Retention: time.Minute,
		})
	}
	old := run(transport.OpAcquire, "old", transport.OwnTime).Token
	m.elapsed += time.Hour // the lease and the counter expire

	run(transport.OpRepair, "old", old)
	reply := run(transport.OpAcquire, "new", transport.OwnTime)
	assert.Equal(t, transport.Held, reply.Status, "the repaired list must admit no reader: %+v", reply)

	run(transport.OpRelease, "old", 0)
	reply = run(transport.OpAcquire, "new", transport.OwnTime)
	assert.Greater(t, reply.Token, old)
}

// A new client proposes no time, so each master uses its own. Without rounding, the masters would all
// choose different tokens, which cannot be changed while readers overlap.
func TestReaderOfANewClientGetsATokenRoundedToASecond(t *testing.T) {
	m := newLuaMaster(&history{interpreter: newInterpreter(t, transport.Script), elapsed: time.Second / 3})
	reader := transport.Kind{Shared: true}

	reply := m.run(&transport.Request{
		Kind: reader, Name: "lock", Value: "new", Token: transport.OwnTime, TTL: time.Second,
	})

	assert.Equal(t, epoch.UnixMicro(), reply.Token, "reply: %+v", reply)
}

// searchTokens runs random histories, until a token is not larger than the previous one.
func searchTokens(t *testing.T, script string, histories int) (violation string, grants int) {
	const masters, attempts, maxFaultsPerAttempt = 3, 20, 5
	in := newInterpreter(t, script)
	for seed := range uint64(histories) {
		h := &history{
			Rand:          rand.New(rand.NewPCG(seed, 0)),
			interpreter:   in,
			losesCounters: seed%2 == 0,
			hidesTime:     seed%3 == 0,
		}
		for range masters {
			h.masters = append(h.masters, newLuaMaster(h))
		}

		var last redlock.Token
		for range attempts {
			for range h.IntN(maxFaultsPerAttempt + 1) {
				h.injectFault()
			}
			token, granted := h.useLock(t)
			if !granted {
				continue
			}
			if token <= last {
				return fmt.Sprintf("history %d has token %d after %d", seed, token, last), grants
			}
			last = token
			grants++
		}
	}
	return "", grants
}

// A history is one random sequence of faults and lock calls, with one client at a time. It also serves
// as that client's clock, whose timers never fire, and as its source of random bytes.
type history struct {
	*rand.Rand
	interpreter   *interpreter
	masters       []*luaMaster
	client        *redlock.Client
	elapsed       time.Duration // true time since epoch
	wallError     time.Duration // the error of the client's wall clock
	bootError     time.Duration // the error of the client's boot-time clock
	losesCounters bool          // whether masters may lose their data
	hidesTime     bool          // whether replies omit the time, so that the client cannot mask a script's bug
}

func (h *history) Now() clock.Reading {
	return clock.Reading{Wall: epoch.Add(h.elapsed + h.wallError), Boot: h.elapsed + h.bootError}
}

func (h *history) AfterFunc(time.Duration, func()) func() bool { return func() bool { return true } }

func (h *history) Sleep(_ context.Context, d time.Duration) error {
	h.elapsed += max(d, 0)
	return nil
}

// Read provides the client's random bytes.
func (h *history) Read(p []byte) (int, error) {
	for i := range p {
		p[i] = byte(h.Uint32())
	}
	return len(p), nil
}

func (h *history) oneOf(times ...time.Duration) time.Duration { return times[h.IntN(len(times))] }

// historyFaults lists the choices of injectFault. A repeated fault is more likely.
var historyFaults = []string{
	"time passes",
	"old request arrives again",
	"old request arrives again",
	"master's clock jumps",
	"master loses its data",
	"client restarts",
	"client's boot-time clock jumps",
}

// injectFault injects one random fault.
func (h *history) injectFault() {
	m := h.masters[h.IntN(len(h.masters))]
	switch historyFaults[h.IntN(len(historyFaults))] {
	case "time passes":
		h.elapsed += h.oneOf(time.Second, time.Minute, redlock.DefaultFenceRetention+time.Millisecond, 2*day)
	case "old request arrives again":
		if len(m.requests) > 0 {
			m.run(m.requests[h.IntN(len(m.requests))])
		}
	case "master's clock jumps":
		h.jumpClock(m)
	case "master loses its data":
		if h.losesCounters {
			m.Master.Clear()
			h.elapsed += 2*transport.Tolerance + maxSpread // until the clocks have passed the lost tokens
		}
	case "client restarts":
		h.client = nil
	case "client's boot-time clock jumps":
		h.bootError += h.oneOf(time.Second, day)
	}
}

// jumpClock moves a master's clock. If masters may lose data, it stays within maxSpread of true time.
// Otherwise it may go far ahead, but never more than maxStepBack behind the latest time it has shown.
func (h *history) jumpClock(m *luaMaster) {
	if h.losesCounters {
		m.offset = h.oneOf(0, time.Second, maxSpread)
		return
	}
	if m.now().After(m.latest) {
		m.latest = m.now()
	}
	jump := h.oneOf(-maxStepBack, -time.Second, time.Second, time.Hour, year)
	furthestBack := m.latest.Sub(m.now()) - maxStepBack
	m.offset += max(jump, furthestBack)
}

// useLock acquires, extends and releases the lock. During each call, one master may be partitioned.
func (h *history) useLock(t *testing.T) (token redlock.Token, granted bool) {
	if h.client == nil {
		var err error
		masters := []transport.Master{h.masters[0], h.masters[1], h.masters[2]}
		h.client, err = inject.NewOver(masters, redlock.WithClock(h), inject.WithRandom(h))
		require.NoError(t, err)
	}
	const barelyTolerated = transport.Tolerance - 100*time.Millisecond
	h.wallError = h.oneOf(0, -day, year, -barelyTolerated, barelyTolerated)
	for _, m := range h.masters {
		m.Master.Store("lock").Do(m.now(), "DEL", "lock") // as if any earlier lease had expired
	}

	h.repartition()
	l, err := h.client.TryAcquire(t.Context(), "lock")
	if err != nil {
		return 0, false
	}

	// Only the token matters, so the extension and the release may fail.
	h.repartition()
	l.Extend(t.Context())
	h.repartition()
	l.Release(t.Context())
	return l.Token(), true
}

// repartition partitions at most one random master, and reconnects the others.
func (h *history) repartition() {
	one := h.IntN(len(h.masters) + 1) // the extra value partitions no master
	for i, m := range h.masters {
		m.partitioned = i == one
	}
}
