package fence_test

import (
	"errors"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

func TestDoRecordsTheTokenEvenIfTheOperationFails(t *testing.T) {
	for what, operation := range map[string]func() error{
		"error": func() error { return errFailure }, "panic": func() error { panic(errFailure) }, "success": func() error { return nil },
	} {
		var g fence.Guard
		err := func() (err error) {
			defer func() {
				if p := recover(); p != nil {
					err = p.(error)
				}
			}()
			return g.Do(34, operation)
		}()
		if (err == errFailure) != (what != "success") {
			t.Errorf("%s: got error %v", what, err)
		}
		notRun := func() error { t.Errorf("%s: a refused operation ran", what); return nil }
		requireStale(t, g.Do(33, notRun), fence.StaleError{Token: 33, Seen: 34})
		mustBe(t, g.Do(0, notRun), redlock.ErrInvalid)
		must(t, g.Do(34, func() error { return nil }))
	}
}

var errFailure = errors.New("failure")

func TestDoRunsOneOperationAtATime(t *testing.T) {
	var g fence.Guard
	var inside atomic.Int32
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() {
			for range 50 {
				err := g.Do(33, func() error {
					if inside.Add(1) != 1 {
						t.Error("two operations run at the same time")
					}
					runtime.Gosched()
					inside.Add(-1)
					return nil
				})
				if err != nil {
					t.Error(err)
				}
			}
		})
	}
	all.Wait()
}

func TestGuardsSeparateResources(t *testing.T) {
	var g fence.Guards
	must(t, g.Do("a", 34, func() error {
		return g.Do("b", 33, func() error { return nil }) // while an operation on a runs
	}))
	requireStale(t, g.Do("a", 33, func() error { return nil }), fence.StaleError{Token: 33, Seen: 34})
	must(t, g.Do("b", 33, func() error { return nil }))
}

func TestGuardsReturnTheOperationsErrorAndKeepItsToken(t *testing.T) {
	for _, call := range []func(*fence.Guards, string, redlock.Token, func() error) error{(*fence.Guards).Do, (*fence.Guards).Read} {
		for _, failure := range failures {
			var g fence.Guards
			fail := func() error { return failure }
			assertSameError(t, call(&g, "a", 34, fail), failure)
			requireStale(t, call(&g, "a", 33, fail), fence.StaleError{Token: 33, Seen: 34})
			mustBe(t, call(&g, "a", 0, fail), redlock.ErrInvalid)
		}
	}
}

func TestValueReturnsNothingToAStaleReader(t *testing.T) {
	var v fence.Value[string]
	must(t, v.Write(34, "new"))
	if got, err := v.Read(33); got != "" || !errors.Is(err, fence.ErrStale) {
		t.Errorf("got %q, %v", got, err)
	}
}
