package redlocktest_test

import (
	"context"
	"fmt"
	"regexp"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// onEachKind runs a test in virtual time, with the option for each kind of holder.
func onEachKind(t *testing.T, test func(t *testing.T, locks *redlocktest.Locks, kind redlock.Option)) {
	for name, kind := range map[string]redlock.Option{"ordinary": redlock.WithExclusive(), "slot": redlock.WithSlots(200), "reader": redlock.WithShared()} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, redlocktest.New(t, redlock.WithOwner("web")), kind) })
		})
	}
}

func mustHoldJob(t *testing.T, locks *redlocktest.Locks, opts ...redlock.Option) *redlock.Lock {
	t.Helper()
	l, err := locks.NewClient().TryAcquire(t.Context(), "job", opts...)
	testenv.NoError(t, err)
	return l
}

func holdersOf(t *testing.T, locks *redlocktest.Locks) []redlock.Holder {
	t.Helper()
	status, err := locks.Status(t.Context(), "job")
	testenv.NoError(t, err)
	return status.Holders
}

func TestRevokeEndsAllReadersOfOneEntryAndNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := redlocktest.New(t, redlock.WithOwner("web"))
		service := locks.NewClient(redlock.WithShared(), redlock.WithAutoExtend(time.Hour))
		read := func(opts ...redlock.Option) *redlock.Lock {
			l, err := service.TryAcquire(t.Context(), "job", opts...)
			testenv.NoError(t, err)
			return l
		}
		first := read()
		shown := holdersOf(t, locks)
		if text := fmt.Sprint(shown); text != "[reader web (with all readers that share its entry)]" {
			t.Errorf("Status shows %s", text)
		}
		joined := read()
		others := []*redlock.Lock{
			read(redlock.WithOwner("batch")), read(redlock.WithTTL(time.Minute)), mustHoldJob(t, locks, redlock.WithShared(), redlock.WithAutoExtend(time.Hour)),
		}
		testenv.NoError(t, first.Release(t.Context()))
		testenv.NoError(t, locks.Revoke(t.Context(), shown))
		testenv.ErrorIs(t, joined.Err(), redlock.ErrLost)

		others = append(others, read())
		testenv.NoError(t, locks.Revoke(t.Context(), shown))
		for _, l := range others {
			testenv.NoError(t, l.Extend(t.Context()))
		}
	})
}

func TestStatusShowsAHolderWhileMastersAreDown(t *testing.T) {
	onEachKind(t, func(t *testing.T, locks *redlocktest.Locks, kind redlock.Option) {
		time.Sleep(12 * 365 * 24 * time.Hour * 2) // tokens from before 2020 are not taken for times
		l, granted := mustHoldJob(t, locks, kind), time.Now()
		time.Sleep(3 * time.Second)
		locks.Stop(0, 1)
		s, err := locks.Status(t.Context(), "job")
		if err != nil || s.State != redlock.StateHeld || len(s.Holders) != 1 || s.Slots[0].Masters[0].Err == nil {
			t.Fatalf("%v, %v", s.Slots, err)
		}
		if h := s.Holders[0]; h.Owner != "web" || h.Token != l.Token() || h.Slot != l.Slot() || h.Left != 7*time.Second || !h.Since.Equal(granted) || h.Masters != 3 {
			t.Errorf("%#v", h)
		}
		if text := fmt.Sprintf("%#v", s); regexp.MustCompile(`[0-9a-f]{40}`).MatchString(text) {
			t.Errorf("the status shows a value: %s", text)
		}
		locks.Stop(2)
		s, err = locks.Status(t.Context(), "job")
		if testenv.ErrorIs(t, err, redlock.ErrNoQuorum); s.State != redlock.StateUnknown || len(s.Holders) != 1 {
			t.Errorf("%v", s.Slots)
		}
	})
}

func TestRevokeWaitsUntilTheHolderIsGone(t *testing.T) {
	onEachKind(t, func(t *testing.T, locks *redlocktest.Locks, kind redlock.Option) {
		for _, releases := range []bool{true, false} {
			l, start := mustHoldJob(t, locks, kind, redlock.WithAutoExtend(redlock.NoLimit)), time.Now()
			least, most := redlock.DefaultTTL, redlock.DefaultTTL+time.Second
			if releases {
				context.AfterFunc(l.Context(), func() { l.Release(t.Context()) })
				least, most = redlock.DefaultTTL/3, redlock.DefaultTTL/2
			}
			testenv.NoError(t, locks.Revoke(t.Context(), holdersOf(t, locks)))
			testenv.ErrorIs(t, l.Err(), redlock.ErrLost)
			if took := time.Since(start); took < least || took > most || locks.Held("job") {
				t.Errorf("Revoke took %v, want %v to %v and a free lock", took, least, most)
			}
		}
	})
}

func TestRevokeLeavesTheSuccessorAlone(t *testing.T) {
	onEachKind(t, func(t *testing.T, locks *redlocktest.Locks, kind redlock.Option) {
		first := mustHoldJob(t, locks, kind)
		seen := holdersOf(t, locks)
		testenv.NoError(t, first.Release(t.Context()))
		second := mustHoldJob(t, locks, kind)
		testenv.NoError(t, locks.Revoke(t.Context(), seen, redlock.WithMaxWait(0)))
		testenv.NoError(t, second.Extend(t.Context()))
	})
}

// The masters that the revocation has missed would be a quorum.
func TestRevokeOnOneMasterFailsTheNextExtension(t *testing.T) {
	onEachKind(t, func(t *testing.T, locks *redlocktest.Locks, kind redlock.Option) {
		l := mustHoldJob(t, locks, kind)
		seen := holdersOf(t, locks)
		locks.Stop(1, 2, 3, 4)
		testenv.ErrorIs(t, locks.Revoke(t.Context(), seen), redlock.ErrNoQuorum)
		locks.Start()
		time.Sleep(time.Second)
		testenv.ErrorIs(t, l.Extend(t.Context()), redlock.ErrLost)
	})
}

func TestRevokeEndsTheMinimumHoldOnlyOfAFinishedJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks, atOnce := redlocktest.New(t), redlock.WithMaxWait(0)
		running := mustHoldJob(t, locks, redlock.WithMinHold(time.Hour))
		testenv.ErrorIs(t, locks.Revoke(t.Context(), holdersOf(t, locks), atOnce), redlock.ErrHeld)
		_, err := locks.TryAcquire(t.Context(), "job")
		testenv.ErrorIs(t, err, redlock.ErrHeld)
		testenv.ErrorIs(t, running.Release(t.Context()), redlock.ErrLost)

		finished := mustHoldJob(t, locks, redlock.WithMinHold(time.Hour))
		locks.Stop(1, 2, 3, 4) // one master is enough to show that the job has finished
		testenv.ErrorIs(t, finished.Release(t.Context()), redlock.ErrNoQuorum)
		locks.Start()
		testenv.NoError(t, locks.Revoke(t.Context(), holdersOf(t, locks), atOnce))
		mustHoldJob(t, locks)
	})
}

func TestStatusAndRevokeRefuseBadInput(t *testing.T) {
	locks := redlocktest.New(t)
	_, err := locks.Status(t.Context(), "")
	testenv.ErrorIs(t, err, redlock.ErrInvalid)
	_, err = locks.Status(t.Context(), "job", redlock.WithMinHold(time.Second))
	testenv.ErrorIs(t, err, redlock.ErrInvalid)
	testenv.ErrorIs(t, locks.Revoke(t.Context(), []redlock.Holder{{Owner: "web", Kind: redlock.HolderExclusive}}), redlock.ErrInvalid)
	testenv.ErrorIs(t, locks.Revoke(t.Context(), nil, redlock.WithShared()), redlock.ErrInvalid)
}

func TestRevokeDoesNotMistakeAnOwnerNameForAState(t *testing.T) {
	for owner, shown := range map[string]string{
		"web (minimum hold)": "web [minimum hold]", "(minimum hold)": "[minimum hold]", "web (a) (revoked)": "web (a) [revoked]", "web (a)": "web (a)",
	} {
		synctest.Test(t, func(t *testing.T) {
			locks := redlocktest.New(t)
			_, err := locks.TryAcquire(t.Context(), "job", redlock.WithOwner(owner))
			testenv.NoError(t, err)
			status, err := locks.Status(t.Context(), "job")
			testenv.NoError(t, err)
			if h := status.Holders[0]; h.Owner != shown || h.Finished || h.Revoked {
				t.Errorf("the owner %q is shown as %v", owner, h)
			}
			testenv.ErrorIs(t, locks.Revoke(t.Context(), status.Holders, redlock.WithMaxWait(0)), redlock.ErrHeld)
		})
	}
}
