package redlocktest_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/quorumlock/internal/testenv/verdict"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// padded adds to x between many other reads. The flags say which of its two steps on x carry the token.
func padded(reads int, guardRead, guardWrite bool) section {
	return locked(func(ctx context.Context, s service, token redlock.Token) error {
		for i := range reads {
			if _, err := s.get(ctx, fmt.Sprint("price ", i), noToken); err != nil {
				return err
			}
			if i == reads/2 {
				tokenIf := map[bool]redlock.Token{true: token}
				if err := s.add(ctx, "x", tokenIf[guardRead], tokenIf[guardWrite]); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

// withCheck lets a call fail after its write, and limits the number of plays.
func withCheck(call section, mostPlays int) redlocktest.Scenario {
	s, data := scenario(call, call)
	s.B = nil
	s.Check = func(a, b error) error {
		if x := data.values["x"]; a == nil && b == nil && x != 102 {
			return fmt.Errorf("x is %d", x)
		}
		return nil
	}
	reset, plays := s.Reset, 0
	s.Reset = func() error {
		if plays++; plays > mostPlays {
			return fmt.Errorf("no verdict after %d plays", mostPlays)
		}
		return reset()
	}
	return s
}

func TestExploreReportsALongSectionSoonAndShowsItsWrites(t *testing.T) {
	r := explore(t, withCheck(padded(100, false, false), 100))
	assertMatches(t, r.String(), "the others not tried", `(?s)A GET x .*LOSES.*B SET x 101.*A SET x 101.*A returns nil`, "steps that only read, guard or repeat: 50")
	if lines := strings.Count(r.Errors, "\n"); lines > 40 {
		t.Errorf("the story has %d lines:\n%v", lines, r)
	}
}

func TestExploreSoonFindsAReadWithoutAGuardInALongSection(t *testing.T) {
	assertMatches(t, explore(t, withCheck(padded(20, false, true), 300)).String(), `Replay: "unnoticed-A14-B13"`)
}

type testWithDeadline struct {
	testing.TB
	deadline time.Time
}

func (t testWithDeadline) Deadline() (time.Time, bool) { return t.deadline, true }

func TestExploreSaysWhatItHasCoveredBeforeTheDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := withCheck(padded(30, true, true), 1000)
		reset := s.Reset
		s.Reset = func() error { time.Sleep(10 * time.Second); return reset() }
		deadline := time.Now().Add(10 * time.Minute)
		r := verdict.Of(t, func(t testing.TB) { redlocktest.Explore(testWithDeadline{t, deadline}, s) })
		assertMatches(t, r.Log, `warning: Explore stopped early.* \d+ of 128 possible faults`, `no schedule is broken: \d+ run.*the others not tried`)
		if time.Until(deadline) < 4*time.Minute {
			t.Errorf("only %v are left for other tests", time.Until(deadline))
		}
	})
}

func TestExploreTriesTheWriteOfAShortSectionFirstIfTimeIsShort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := withCheck(locked(func(ctx context.Context, s service, token redlock.Token) error {
			for range 5 {
				if _, err := s.get(ctx, "x", token); err != nil {
					return err
				}
			}
			return s.add(ctx, "x", noToken, noToken)
		}), 1000)
		reset := s.Reset
		s.Reset = func() error { time.Sleep(10 * time.Second); return reset() }
		deadline := time.Now().Add(10 * time.Minute)
		r := verdict.Of(t, func(t testing.TB) { redlocktest.Explore(testWithDeadline{t, deadline}, s) })
		assertMatches(t, r.Errors, "Check fails: x is 101")
	})
}
