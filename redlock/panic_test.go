package redlock_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// Each run panics one callback later than the previous run, until the call has no further callback.
// With one master, no late reply is traced on another goroutine.
func TestAcquiringCallKeepsNoLockWhicheverCallbackPanics(t *testing.T) {
	ctx := context.Background()
	calls := map[string]func(*redlock.Client, redlock.Option){
		"Acquire":    func(c *redlock.Client, o redlock.Option) { c.Acquire(ctx, "a", o) },
		"TryAcquire": func(c *redlock.Client, o redlock.Option) { c.TryAcquire(ctx, "a", o) },
		"AcquireAll": func(c *redlock.Client, o redlock.Option) { c.AcquireAll(ctx, []string{"a", "b"}, o) },
		"a refused AcquireAll": func(c *redlock.Client, o redlock.Option) {
			c.AcquireAll(ctx, []string{"a", "b", "taken", "y", "z"}, o, redlock.WithMaxWait(0), redlock.WithExclusive())
		},
	}
	kinds := map[string]redlock.Option{
		"exclusive": redlock.WithExclusive(),
		"hold":      redlock.WithMinHold(2 * long),
		"slots":     redlock.WithSlots(2),
		"shared":    redlock.WithShared(),
	}
	for callName, call := range calls {
		for kindName, kind := range kinds {
			for nth, panicked := 1, true; panicked; nth++ {
				panicked = false
				t.Run(fmt.Sprint(callName, "/", kindName, "/", nth), inBubble(func(t *testing.T) {
					m := newMemoryMasters(1)
					m.putOnAll("taken", "another client")
					client := m.client(t, kind, redlock.WithAutoExtend(redlock.NoLimit))
					defer func() {
						if p := recover(); p != nil {
							panicked = assert.Equal(t, errCaller, p)
							synctest.Wait()
							assertNoQueues(t, client)
							for _, name := range []string{"a", "b", "y", "z"} {
								assertNoHolder(t, m, name)
							}
						}
					}()

					call(client, redlock.WithTrace(panicAtCallback(nth)))

					assert.Greater(t, nth, 5, "too few callbacks were tried")
				}))
			}
		}
	}
}

// A metric with an invalid label panics in every callback. A panic on another goroutine would end this test's process.
func TestAcquiringCallSurvivesASecondPanicWithABackgroundRelease(t *testing.T) {
	for _, names := range [][]string{{"a"}, {"a", "b", "c"}} {
		t.Run(fmt.Sprint(names), inBubble(func(t *testing.T) {
			m := newMemoryMasters(1)
			client, last := m.client(t), names[len(names)-1]
			opts := []redlock.Option{redlock.WithBackgroundRelease(), redlock.WithTrace(&redlock.Trace{
				Granted: func(name string, _ redlock.Token, _ time.Duration) {
					if name == last {
						panic(errCaller)
					}
				},
				Released: func(string, time.Duration, error) { panic(errCaller) },
			})}

			assert.Panics(t, func() { client.Acquire(t.Context(), last, opts...) })
			assert.Panics(t, func() { client.AcquireAll(t.Context(), names, opts...) })

			synctest.Wait()
			for _, name := range names {
				assertNoHolder(t, m, name)
			}
		}))
	}
}

func TestWaiterKeepsNoLockWhicheverCallbackPanics(t *testing.T) {
	for kindName, kind := range map[string]redlock.Option{"exclusive": redlock.WithExclusive(), "shared": redlock.WithShared()} {
		for nth, panicked := 1, true; panicked; nth++ {
			panicked = false
			t.Run(fmt.Sprint(kindName, "/", nth), inBubble(func(t *testing.T) {
				m := newMemoryMasters(1)
				m.putOnAll("a", "another client")
				client := m.client(t, kind, redlock.WithTTL(long))
				var p any
				go func() {
					defer func() { p = recover() }()
					client.Acquire(t.Context(), "a", redlock.WithTrace(panicAtCallback(nth)))
				}()
				synctest.Wait()

				m.deleteOnAll("a")
				m.advanceInSteps(t, 5*time.Second)
				synctest.Wait()

				if p == nil {
					m.assertKeyCount(t, "a", 1)
					assert.Greater(t, nth, 5, "too few callbacks were tried")
					return
				}
				panicked = assert.Equal(t, errCaller, p)
				assertNoQueues(t, client)
				assertNoHolder(t, m, "a")
			}))
		}
	}
}

// assertNoHolder checks both slots of a lock on the only master. Slot 0 is an ordinary lock's key.
func assertNoHolder(t *testing.T, m *memoryMasters, name string) {
	t.Helper()
	for slot := range 2 {
		holder, _, _ := m.masters[0].Store(name).Get(transport.SlotKey(name, slot), m.now())
		assert.Empty(t, holder, "the holder of slot %d of lock %s", slot, name)
	}
}

func panicAtCallback(nth int) *redlock.Trace {
	count := func() {
		if nth--; nth == 0 {
			panic(errCaller)
		}
	}
	return &redlock.Trace{
		Acquiring: func(context.Context, string) func(redlock.Token, error) {
			count()
			return func(redlock.Token, error) { count() }
		},
		RoundStarted:   func(redlock.Op, string) { count() },
		MasterAnswered: func(redlock.Op, string, int, time.Duration, error) { count() },
		Granted:        func(string, redlock.Token, time.Duration) { count() },
		Refused:        func(string, error) { count() },
		Extended:       func(string, time.Time) { count() },
		Released:       func(string, time.Duration, error) { count() },
	}
}
