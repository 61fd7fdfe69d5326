package redlock_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

func TestLeadRunsTheFunctionAgainAfterEachLoss(t *testing.T) {
	m := newMemoryMasters(5)
	var terms []redlock.Token
	losses := []func(l *redlock.Lock){
		func(l *redlock.Lock) {
			m.setFault(failOn(errRequestLost, 0, 1, 2))
			m.clock.Advance(l.Remaining())
			m.setFault(nil)
		},
		func(l *redlock.Lock) {
			m.put("lock", "rival", 0, 1, 2)
			m.clock.Advance(redlock.DefaultTTL / 2)
			m.put("lock", "", 0, 1, 2)
		},
	}
	must(t, m.client(t, redlock.WithMaxWait(0)).Lead(t.Context(), "lock", func(ctx context.Context, l *redlock.Lock) error {
		if last := len(terms) - 1; last >= 0 && l.Token() <= terms[last] {
			t.Errorf("term %d after %d", l.Token(), terms)
		}
		terms = append(terms, l.Token())
		if len(terms) > 2*len(losses) {
			return nil
		}
		losses[len(terms)%2](l)
		<-ctx.Done()
		if len(terms) > 2 {
			return errOwn
		}
		return nil
	}))
	if len(terms) != 5 || m.held("lock") != 0 {
		t.Errorf("terms %d, and %d masters have the lock", terms, m.held("lock"))
	}
}

func TestLeadReturnsTheErrorOfALeader(t *testing.T) {
	m, client := clientInMemory(t)
	if err := client.Lead(t.Context(), "lock", func(context.Context, *redlock.Lock) error { return errOwn }); err != errOwn {
		t.Errorf("Lead returned %v", err)
	}
	m.mustHave(t, "lock", 0)
	mustRefuse(t, client.Lead(t.Context(), "lock", nil), "function")
}

func TestLeadKeepsTheLockWithoutALimit(t *testing.T) {
	m := newMemoryMasters(3)
	must(t, m.client(t, redlock.WithAutoExtend(time.Minute)).Lead(t.Context(), "lock", func(_ context.Context, l *redlock.Lock) error {
		m.clock.Advance(24 * time.Hour)
		must(t, l.Err())
		return nil
	}))
}

func TestLeadReplacesAStoppedLeaderWithinTheBackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemoryMasters(5)
		mustAcquire(t, m.client(t), "lock") // by a leader that stops at once
		client, led := m.client(t), make(chan error, 1)
		go func() {
			led <- client.Lead(t.Context(), "lock", func(context.Context, *redlock.Lock) error { return nil })
		}()
		m.passUntil(t, "another client has led", 50*time.Millisecond, func() bool { return len(led) > 0 })
		must(t, <-led)
		if passed := m.clock.Now().Boot; passed <= redlock.DefaultTTL || passed > redlock.DefaultTTL+redlock.DefaultRetryMax+50*time.Millisecond {
			t.Errorf("it led after %v", passed)
		}
	})
}

func TestLeadEndsWithItsContext(t *testing.T) {
	m, client := clientInMemory(t)
	ctx, cancel := context.WithCancel(t.Context())
	requireOnlyError(t, client.Lead(ctx, "lock", func(ctx context.Context, _ *redlock.Lock) error {
		cancel()
		<-ctx.Done()
		return ctx.Err()
	}), context.Canceled)

	m.put("lock", "rival", 0, 1, 2)
	ctx, cancel = context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- client.Lead(ctx, "lock", mustNotRun(t)) }()
	m.awaitPauses(t, 1)
	cancel()
	mustBe(t, <-ended, context.Canceled, redlock.ErrHeld, redlock.ErrNotRun)
}

func TestLeadDoesNotReturnErrNotRunAfterATerm(t *testing.T) {
	for _, own := range []error{nil, errOwn} {
		m := newMemoryMasters(1)
		err := m.client(t).Lead(t.Context(), "lock", func(context.Context, *redlock.Lock) error {
			m.put("lock", "rival", 0)
			m.clock.Advance(redlock.DefaultTTL / 2)
			return own
		}, redlock.WithMaxWait(0))
		mustBe(t, err, redlock.ErrHeld)
		mustHaveOutcome(t, err, nil)
	}
}

func TestLeadReportsTheErrorOfALeaderThatLostItsLock(t *testing.T) {
	m := newMemoryMasters(1)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var traced error
	err := m.client(t).Lead(ctx, "lock", func(context.Context, *redlock.Lock) error {
		m.put("lock", "rival", 0)
		m.clock.Advance(redlock.DefaultTTL)
		cancel()
		return errOwn
	}, redlock.WithTrace(&redlock.Trace{LeadFailed: func(_ string, err error) { traced = err }}))
	mustBe(t, err, context.Canceled, errOwn)
	mustBe(t, traced, errOwn)
}

func TestLeadReportsAFaultAndOutlastsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		defer slog.SetDefault(slog.Default())
		slog.SetDefault(slog.New(slog.NewTextHandler(&log, nil)))
		for _, code := range []string{"NOPERM", "WRONGPASS", "NOAUTH", "WRONGTYPE", "READONLY", "OOM"} {
			log.Reset()
			m := newMemoryMasters(1)
			m.setFault(failOn(serverError(code+" refused"), 0))
			client, led := m.client(t), make(chan error, 1)
			go func() {
				led <- client.Lead(t.Context(), "lock", func(context.Context, *redlock.Lock) error { return nil })
			}()
			m.passUntil(t, "the fault has lasted", time.Second, func() bool { return len(led) > 0 || m.clock.Now().Boot > 20*time.Second })
			m.setFault(nil)
			m.passUntil(t, "it has led", time.Second, func() bool { return len(led) > 0 })
			must(t, <-led)
			if attempts := len(m.requests(transport.OpAcquire)); attempts > 30 || strings.Count(log.String(), code) != 1 {
				t.Errorf("%s: %d attempts, and the log is %q", code, attempts, &log)
			}
		}
	})
}

func TestLeadIgnoresTheClientsMaximumWaitAndEndsOnClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := redlocktest.New(t, redlock.WithMaxWait(time.Second))
		mustAcquire(t, locks.NewClient(), "lock")
		time.AfterFunc(3*time.Second, func() { locks.Close() })
		for range 2 { // during the wait, and on the closed client
			mustBe(t, locks.Lead(t.Context(), "lock", mustNotRun(t)), redlock.ErrClosed, redlock.ErrNotRun)
		}
	})
}

func TestInvalidCallsReportThatTheFunctionHasNotRun(t *testing.T) {
	_, client := clientInMemory(t)
	for _, err := range []error{
		client.Do(t.Context(), "", mustNotRun(t)),
		client.Do(t.Context(), "lock", nil),
		client.Lead(t.Context(), "", mustNotRun(t)),
		client.Lead(t.Context(), "lock", mustNotRun(t), redlock.WithShared()),
	} {
		mustBe(t, err, redlock.ErrInvalid, redlock.ErrNotRun)
	}
}

func TestLeadTracesOnlyTheErrorsOfLostTerms(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var traced journal
		locks := redlocktest.New(t, redlock.WithTrace(&redlock.Trace{LeadFailed: func(name string, err error) { traced.add("%s: %v", name, err) }}))
		results := []error{errors.New("first"), nil, errors.New("third")}
		err := locks.Lead(t.Context(), "lock", func(context.Context, *redlock.Lock) (err error) {
			if len(results) == 0 {
				return errOwn
			}
			locks.Expire("lock")
			err, results = results[0], results[1:]
			return err
		})
		mustEqual(t, "the error", err, errOwn)
		traced.mustHave(t, "lock: first", "lock: third")
	})
}

func TestLeadLogsAnUntracedOutageOnceAMinute(t *testing.T) {
	defer slog.SetDefault(slog.Default())
	for name, test := range map[string]struct {
		trace    redlock.Trace
		down     []int
		warnings int
	}{
		"outage":         {down: []int{0, 1, 2}, warnings: 3},
		"traced outage":  {down: []int{0, 1, 2}, trace: redlock.Trace{Refused: func(string, error) {}}},
		"another leader": {},
	} {
		t.Run(name, inBubble(func(t *testing.T) {
			var log journal
			slog.SetDefault(log.logger(slog.LevelWarn))
			m, client := clientInMemory(t, redlock.WithTrace(&test.trace))
			mustAcquire(t, m.client(t), "lock", redlock.WithTTL(time.Hour))
			m.setFault(failOn(errRequestLost, test.down...))
			go client.Lead(t.Context(), "lock", mustNotRun(t))
			m.pass(t, 150*time.Second)
			mustEqual(t, "warnings", len(log.next()), test.warnings)
		}))
	}
}
