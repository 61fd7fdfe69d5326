//go:build !race

package transport_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// These tests play random histories of the real client and the real script, under the assumptions of docs/design/proofs/tokens.md. The clocks of clients
// show anything, counters expire, and any old request may arrive again.

const (
	day  = 24 * time.Hour
	year = 365 * day

	// maxStepBack is just below what the default retention allows.
	maxStepBack = redlock.DefaultFenceRetention - 2*transport.Tolerance - time.Millisecond

	// If counters are lost, the masters' clocks stay within this of each other.
	maxSpread = 5 * time.Second
)

var epoch = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

func TestScriptKeepsTokensInOrder(t *testing.T) {
	violation, grants := searchTokens(t, transport.Script, 100)
	if violation != "" || grants < 500 {
		t.Errorf("after %d grants: %s", grants, violation)
	}
}

func TestScriptNeedsEachRuleForTokens(t *testing.T) {
	for about, change := range map[string][2]string{
		"a proposal may be far behind":                   {"proposal < now - TOLERANCE", "false"},
		"it may be far behind if the lock has a counter": {"proposal < now - TOLERANCE", "counted == 0 and proposal < now - TOLERANCE"},
		"a proposal may be far ahead":                    {"proposal > now + TOLERANCE or (earliest and now < earliest)", "false"},
		"a counter that is ahead lives no longer":        {"math.ceil(ahead / MILLISECOND_US)", "0"},
		"an acquire does not count":                      {"return counted + 1", "return counted"},
	} {
		t.Run(about, func(t *testing.T) {
			violation, grants := searchTokens(t, strings.Replace(transport.Script, change[0], change[1], 1), 2000)
			if t.Logf("after %d grants: %s", grants, violation); violation == "" {
				t.Error("the search does not refute it")
			}
		})
	}
}

func searchTokens(t *testing.T, script string, histories int) (violation string, grants int) {
	in := newInterpreter(t, script)
	for seed := range uint64(histories) {
		h := &history{Rand: rand.New(rand.NewPCG(seed, 0)), interpreter: in, losesCounters: seed%2 == 0, hidesTime: seed%3 == 0}
		for range 3 {
			h.masters = append(h.masters, newLuaMaster(h))
		}
		var last redlock.Token
		for range 20 {
			for range h.IntN(6) {
				h.fault()
			}
			token, ok := h.useLock(t)
			if ok && token <= last {
				return fmt.Sprintf("history %d has token %d after %d", seed, token, last), grants
			} else if ok {
				last, grants = token, grants+1
			}
		}
	}
	return "", grants
}

// A history has one client at a time, and is the clock of that client. Its timers never fire.
type history struct {
	*rand.Rand
	interpreter    *interpreter
	masters        []*luaMaster
	client         *redlock.Client
	elapsed, wrong time.Duration
	gained         time.Duration // by the client's boot-time clock
	losesCounters  bool
	hidesTime      bool // from the client, so that it cannot make up for a wrong script
}

func (h *history) Now() clock.Reading {
	return clock.Reading{Wall: epoch.Add(h.elapsed + h.wrong), Boot: h.elapsed + h.gained}
}

func (h *history) AfterFunc(time.Duration, func()) func() bool { return func() bool { return true } }

func (h *history) Sleep(_ context.Context, d time.Duration) error {
	h.elapsed += max(d, 0)
	return nil
}

func (h *history) Read(p []byte) (int, error) {
	for i := range p {
		p[i] = byte(h.Uint32())
	}
	return len(p), nil
}

func (h *history) oneOf(times ...time.Duration) time.Duration { return times[h.IntN(len(times))] }

func (h *history) fault() {
	switch m := h.masters[h.IntN(len(h.masters))]; h.IntN(7) {
	case 0:
		h.elapsed += h.oneOf(time.Second, time.Minute, redlock.DefaultFenceRetention+time.Millisecond, 2*day)
	case 1, 2:
		if len(m.requests) > 0 {
			m.run(m.requests[h.IntN(len(m.requests))])
		}
	case 3:
		if h.losesCounters {
			m.offset = h.oneOf(0, time.Second, maxSpread)
			return
		}
		if m.now().After(m.latest) {
			m.latest = m.now()
		}
		m.offset += max(h.oneOf(-maxStepBack, -time.Second, time.Second, time.Hour, year), m.latest.Sub(m.now())-maxStepBack)
	case 4:
		if h.losesCounters {
			m.Master.Clear()
			h.elapsed += 2*transport.Tolerance + maxSpread
		}
	case 5:
		h.client = nil
	case 6:
		h.gained += h.oneOf(time.Second, day)
	}
}

// useLock acquires, extends and releases the lock, each without one master.
func (h *history) useLock(t *testing.T) (token redlock.Token, granted bool) {
	if h.client == nil {
		var err error
		h.client, err = redlock.NewOver([]transport.Master{h.masters[0], h.masters[1], h.masters[2]}, redlock.WithClock(h), redlock.WithRandom(h))
		testenv.NoError(t, err)
	}
	h.wrong = h.oneOf(0, -day, year, -1900*time.Millisecond, 1900*time.Millisecond)
	cutOff := func() {
		one := h.IntN(len(h.masters) + 1)
		for i, m := range h.masters {
			m.cutOff = i == one
		}
	}
	for _, m := range h.masters {
		m.Master.Store("lock").Do(m.now(), "DEL", "lock")
	}
	cutOff()
	l, err := h.client.TryAcquire(t.Context(), "lock")
	if err != nil {
		return 0, false
	}
	cutOff()
	l.Extend(t.Context())
	cutOff()
	l.Release(t.Context())
	return l.Token(), true
}

// A later writer's counter may have expired before the repair arrives.
func TestLateRepairGivesNoReaderAStaleToken(t *testing.T) {
	m := newLuaMaster(&history{interpreter: newInterpreter(t, transport.Script)})
	run := func(op transport.Op, value string, token transport.Token) transport.Reply {
		return m.run(&transport.Request{
			Op: op, Kind: transport.Kind{Shared: true}, Name: "lock", Value: value, Token: token, TTL: time.Second, Retention: time.Minute,
		})
	}
	old := run(transport.OpAcquire, "old", 1).Token
	m.elapsed += time.Hour
	run(transport.OpRepair, "old", old)
	if reply := run(transport.OpAcquire, "new", 1); reply.Status != transport.Held {
		t.Errorf("the old list admits a reader: %+v", reply)
	}
	run(transport.OpRelease, "old", 0)
	if reply := run(transport.OpAcquire, "new", 1); reply.Token <= old {
		t.Errorf("token %d after %d", reply.Token, old)
	}
}

// Otherwise each master would open its list with another token, which overlapping readers cannot change.
func TestReaderOfANewClientGetsAWholeSecond(t *testing.T) {
	m := newLuaMaster(&history{interpreter: newInterpreter(t, transport.Script), elapsed: time.Second / 3})
	reply := m.run(&transport.Request{Kind: transport.Kind{Shared: true}, Name: "lock", Value: "new", Token: 1, TTL: time.Second})
	if reply.Token != epoch.UnixMicro() {
		t.Errorf("got %+v, want the token %d", reply, epoch.UnixMicro())
	}
}
