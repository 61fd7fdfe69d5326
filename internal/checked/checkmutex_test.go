//go:build checkmutex

package checked

import (
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestMutexPanicsIfTheGoroutineHoldsAnother(t *testing.T) {
	var outer, inner Mutex
	for name, call := range map[string]func(){"Lock": inner.Lock, "AssertUnlocked": AssertUnlocked} {
		t.Run(name, func(t *testing.T) {
			outer.Lock()
			assert.Panics(t, call)

			outer.Unlock()
			assert.NotPanics(t, AssertUnlocked)
		})
	}
}

func TestMutexAllowsAnotherGoroutineToHoldOne(t *testing.T) {
	var ours, theirs Mutex
	ours.Lock()
	defer ours.Unlock()

	var other sync.WaitGroup
	other.Go(func() {
		assert.NotPanics(t, AssertUnlocked)
		assert.NotPanics(t, func() {
			theirs.Lock()
			defer theirs.Unlock()
		})
	})
	other.Wait()
}
