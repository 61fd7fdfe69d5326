package redlock_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// A term is one call of the function that Lead runs. Lead extends the lock every third of its TTL,
// so the leader notices a rival's keys within half a TTL.

func TestLeadRunsTheFunctionAgainAfterEachLoss(t *testing.T) {
	m := newMemoryMasters(5)
	expireInOutage := func(l *redlock.Lock) {
		m.setFault(failOn(errRequestLost, 0, 1, 2))
		m.clock.Advance(l.Remaining())
		m.setFault(nil)
	}
	loseToRival := func(*redlock.Lock) {
		m.put("lock", "rival", 0, 1, 2)
		m.clock.Advance(redlock.DefaultTTL / 2) // the next extension finds the rival
		m.deleteKey("lock", 0, 1, 2)
	}
	// Lead must continue after a lost term, whether or not the leader returns an error.
	lostTerms := []struct {
		lose   func(*redlock.Lock)
		result error
	}{
		{lose: loseToRival, result: nil},
		{lose: expireInOutage, result: nil},
		{lose: loseToRival, result: errCaller},
		{lose: expireInOutage, result: errCaller},
	}
	var tokens []redlock.Token
	lead := func(ctx context.Context, l *redlock.Lock) error {
		term := len(tokens)
		tokens = append(tokens, l.Token())
		if term >= len(lostTerms) {
			return nil // this term is not lost, so Lead returns
		}
		lostTerms[term].lose(l)
		<-ctx.Done()
		return lostTerms[term].result
	}

	err := m.client(t, redlock.WithMaxWait(0)).Lead(t.Context(), "lock", lead)

	require.NoError(t, err)
	assert.Len(t, tokens, len(lostTerms)+1)
	assert.IsIncreasing(t, tokens)
	m.assertKeyCount(t, "lock", 0)
}

func TestLeadReturnsTheLeadersError(t *testing.T) {
	m, client := clientInMemory(t)

	err := client.Lead(t.Context(), "lock", func(context.Context, *redlock.Lock) error { return errCaller })

	assert.Same(t, errCaller, err)
	m.assertKeyCount(t, "lock", 0)
}

func TestLeadRefusesANilFunction(t *testing.T) {
	_, client := clientInMemory(t)

	requireInvalid(t, client.Lead(t.Context(), "lock", nil), "function")
}

// Lead does not inherit the client's limit of one minute.
func TestLeadKeepsTheLockWithoutALimit(t *testing.T) {
	m := newMemoryMasters(3)
	client := m.client(t, redlock.WithAutoExtend(time.Minute))

	err := client.Lead(t.Context(), "lock", func(_ context.Context, l *redlock.Lock) error {
		m.clock.Advance(24 * time.Hour)
		require.NoError(t, l.Err())
		return nil
	})

	assert.NoError(t, err)
}

func TestLeadReplacesAStoppedLeaderWithinTheBackoff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemoryMasters(5)
		mustAcquire(t, m.client(t), "lock") // the old leader never extends or releases it
		client := m.client(t)
		const step = 50 * time.Millisecond

		elapsed, err := m.measure(t, step, func() error { return client.Lead(t.Context(), "lock", doNothing) })

		require.NoError(t, err)
		assert.Greater(t, elapsed, redlock.DefaultTTL)
		assert.LessOrEqual(t, elapsed, redlock.DefaultTTL+redlock.DefaultRetryMax+step)
	})
}

func TestLeadReturnsWhenItsContextIsCanceled(t *testing.T) {
	m, client := clientInMemory(t)

	// The context is canceled during a term.
	ctx, cancel := context.WithCancel(t.Context())
	err := client.Lead(ctx, "lock", func(ctx context.Context, _ *redlock.Lock) error {
		cancel()
		<-ctx.Done()
		return ctx.Err()
	})
	requireOnlyError(t, err, context.Canceled)

	// The context is canceled while another client leads.
	m.put("lock", "rival", 0, 1, 2)
	ctx, cancel = context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- client.Lead(ctx, "lock", failIfCalled(t)) }()
	m.awaitSleepers(t, 1)
	cancel()
	err = <-ended
	require.ErrorIs(t, err, context.Canceled)
	require.ErrorIs(t, err, redlock.ErrHeld)
	require.ErrorIs(t, err, redlock.ErrNotRun)
}

// The leader loses the lock to a rival, and Lead fails to get it back. That failure must not claim
// that the function never ran.
func TestLeadDoesNotReturnErrNotRunAfterATerm(t *testing.T) {
	for _, result := range []error{nil, errCaller} {
		t.Run(fmt.Sprint("the leader returns ", result), func(t *testing.T) {
			m := newMemoryMasters(1)

			err := m.client(t).Lead(t.Context(), "lock", func(context.Context, *redlock.Lock) error {
				m.put("lock", "rival", 0)
				m.clock.Advance(redlock.DefaultTTL / 2)
				return result
			}, redlock.WithMaxWait(0))

			require.ErrorIs(t, err, redlock.ErrHeld)
			assertOutcome(t, err, nil) // neither ErrNotRun nor ErrFinishedLate
		})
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
		return errCaller
	}, redlock.WithTrace(&redlock.Trace{LeadFailed: func(_ string, err error) { traced = err }}))

	require.ErrorIs(t, err, context.Canceled)
	require.ErrorIs(t, err, errCaller)
	require.ErrorIs(t, traced, errCaller)
}

// Lead keeps retrying through errors that only an operator can fix. It must back off, and log the
// fault once rather than for every attempt.
func TestLeadReportsAFaultAndOutlastsIt(t *testing.T) {
	defer slog.SetDefault(slog.Default())
	codes := []string{"NOPERM", "WRONGPASS", "NOAUTH", "WRONGTYPE", "READONLY", "OOM"}
	for _, code := range codes {
		t.Run(code, inBubble(func(t *testing.T) {
			var log bytes.Buffer
			slog.SetDefault(slog.New(slog.NewTextHandler(&log, nil)))
			m := newMemoryMasters(1)
			m.setFault(failOn(serverError(code+" refused"), 0))
			client, led := m.client(t), make(chan error, 1)

			go func() { led <- client.Lead(t.Context(), "lock", doNothing) }()
			m.advanceUntil(t, "the fault has lasted", time.Second, func() bool {
				return len(led) > 0 || m.clock.Now().Boot > 20*time.Second
			})
			m.setFault(nil)
			m.advanceUntil(t, "the client has led", time.Second, func() bool { return len(led) > 0 })

			require.NoError(t, <-led)
			assert.LessOrEqual(t, len(m.requests(transport.OpAcquire)), 30, "attempts during a fault of 20 s")
			assert.Equal(t, 1, strings.Count(log.String(), code), "reports in the log:\n%s", &log)
		}))
	}
}

// If the client's maximum wait applied, Lead would return ErrHeld after 1 s, before the client is
// closed.
func TestLeadIgnoresTheClientsMaximumWaitAndReturnsOnClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := redlocktest.New(t, redlock.WithMaxWait(time.Second))
		mustAcquire(t, locks.NewClient(), "lock")
		time.AfterFunc(3*time.Second, func() { locks.Close() })

		for range 2 { // during the wait, and on the closed client
			err := locks.Lead(t.Context(), "lock", failIfCalled(t))
			require.ErrorIs(t, err, redlock.ErrClosed)
			require.ErrorIs(t, err, redlock.ErrNotRun)
		}
	})
}

func TestInvalidCallsReportThatTheFunctionHasNotRun(t *testing.T) {
	_, client := clientInMemory(t)

	errs := map[string]error{
		"Do without a name":     client.Do(t.Context(), "", failIfCalled(t)),
		"Do without a function": client.Do(t.Context(), "lock", nil),
		"Lead without a name":   client.Lead(t.Context(), "", failIfCalled(t)),
		"Lead as a reader":      client.Lead(t.Context(), "lock", failIfCalled(t), redlock.WithShared()),
	}
	for name, err := range errs {
		assert.ErrorIs(t, err, redlock.ErrInvalid, name)
		assert.ErrorIs(t, err, redlock.ErrNotRun, name)
	}
}

func TestLeadTracesOnlyTheErrorsOfLostTerms(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var traced journal
		locks := redlocktest.New(t, redlock.WithTrace(&redlock.Trace{
			LeadFailed: func(name string, err error) { traced.add("%s: %v", name, err) },
		}))
		// The first three terms are lost, and end with these results. The fourth is not lost.
		results := []error{errors.New("first"), nil, errors.New("third")}
		term := 0

		err := locks.Lead(t.Context(), "lock", func(context.Context, *redlock.Lock) error {
			term++
			if term > len(results) {
				return errCaller
			}
			locks.Expire("lock")
			return results[term-1]
		})

		assert.Same(t, errCaller, err)
		traced.assertNewLines(t, "lock: first", "lock: third")
	})
}

// Lead logs an outage only if the caller has no Refused callback to learn of it. Waiting for another
// leader is normal, and is never logged.
func TestLeadLogsAnUntracedOutageOnceAMinute(t *testing.T) {
	defer slog.SetDefault(slog.Default())
	tests := map[string]struct {
		trace        redlock.Trace
		down         []int
		wantWarnings int
	}{
		"outage":         {down: []int{0, 1, 2}, wantWarnings: 3},
		"traced outage":  {down: []int{0, 1, 2}, trace: redlock.Trace{Refused: func(string, error) {}}},
		"another leader": {},
	}
	for name, test := range tests {
		t.Run(name, inBubble(func(t *testing.T) {
			var log journal
			slog.SetDefault(log.logger(slog.LevelWarn))
			m, client := clientInMemory(t, redlock.WithTrace(&test.trace))
			mustAcquire(t, m.client(t), "lock", redlock.WithTTL(time.Hour))
			m.setFault(failOn(errRequestLost, test.down...))

			go client.Lead(t.Context(), "lock", failIfCalled(t))
			m.advanceInSteps(t, 2*time.Minute+30*time.Second)

			assert.Len(t, log.next(), test.wantWarnings, "warnings")
		}))
	}
}
