//go:build checkmutex

package checked

import "testing"

func TestMutexPanicsIfTheGoroutineHoldsAnother(t *testing.T) {
	var outer, inner Mutex
	for name, call := range map[string]func(){"Lock": inner.Lock, "AssertUnlocked": AssertUnlocked} {
		func() {
			outer.Lock()
			defer outer.Unlock()
			defer func() { recover() }()
			call()
			t.Errorf("%s does not panic", name)
		}()
		AssertUnlocked()
	}
}

func TestMutexAllowsAnotherGoroutineToHoldOne(t *testing.T) {
	var ours, theirs Mutex
	ours.Lock()
	defer ours.Unlock()
	panicked := make(chan any)
	go func() {
		defer func() { panicked <- recover() }()
		AssertUnlocked()
		theirs.Lock()
		defer theirs.Unlock()
	}()
	if p := <-panicked; p != nil {
		t.Error(p)
	}
}
