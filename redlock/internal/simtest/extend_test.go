package simtest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/simredis"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/plan"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/world"
)

// A holder must keep its lock through an outage of a fifth of the TTL. With a long master timeout,
// it therefore has to repeat an unanswered extension before that timeout has passed.
//
// Each test runs in a situation, a simulated cluster in virtual time. By default, its clients have
// a TTL of 10 s (usualTTL) and a master timeout of 100 ms (usualTimeout).

// longTimeouts lists master timeouts that users choose when their masters are slow.
var longTimeouts = []time.Duration{usualTTL / 8, usualTTL / 5, usualTTL * 2 / 5, longestTimeout}

// longestTimeout is so long that the lease would expire if a due extension waited for all of it.
const longestTimeout = usualTTL * 9 / 10

// extendInterval is how often a holder extends its lock.
const extendInterval = usualTTL / 3

func TestAutoExtendSurvivesAnOutageWithALongMasterTimeout(t *testing.T) {
	const outageLength = usualTTL / 5
	faults := map[string]simredis.Fault{"refusal": world.Refusal, "partition": world.Partition}
	for _, timeout := range longTimeouts {
		for name, fault := range faults {
			t.Run(fmt.Sprint(timeout, " ", name), func(t *testing.T) {
				onThreeMasters(t, seeds(4), func(s *situation) {
					c := s.clientAt(mediumTrip, redlock.WithMasterTimeout(timeout))
					l := s.mustAcquire(c, plan.Writer, redlock.WithAutoExtend(redlock.NoLimit))

					// The outage begins shortly before the first extension is due.
					time.Sleep(extendInterval - s.UpTo(outageLength))
					heal := c.BreakLinks(fault)
					time.Sleep(outageLength)
					heal()
					time.Sleep(2 * usualTTL) // only an extended lease lasts this long

					assert.NoError(s, l.Err())
				})
			})
		}
	}
}

func TestAutoExtendKeepsALockOnMastersThatUseMostOfALongTimeout(t *testing.T) {
	for _, timeout := range longTimeouts {
		t.Run(timeout.String(), func(t *testing.T) {
			onThreeMasters(t, seeds(1), func(s *situation) {
				c := s.clientAt(mediumTrip, redlock.WithMasterTimeout(timeout))
				l := s.mustAcquire(c, plan.Writer, redlock.WithAutoExtend(redlock.NoLimit))

				// A lease must cover the round trips of two extensions, so each stays below half the TTL.
				c.SetTrips(min(timeout*9/10, usualTTL*2/5))
				time.Sleep(5 * usualTTL)

				assert.NoError(s, l.Err())
			})
		})
	}
}

// During a minimum hold, the lease is long, so the client can wait longer before it repeats an
// extension. After the hold, it must again repeat a lost request within the ordinary lease.
func TestExtendSurvivesAnOutageAfterAMinimumHold(t *testing.T) {
	const hold = 8 * usualTTL
	onThreeMasters(t, seeds(1), func(s *situation) {
		c := s.clientAt(mediumTrip, redlock.WithMasterTimeout(longestTimeout))
		l := s.mustAcquire(c, plan.Writer, redlock.WithMinHold(hold))
		for s.Now() < hold {
			time.Sleep(extendInterval)
			require.NoError(s, l.Extend(s.ctx))
		}

		time.Sleep(extendInterval)
		c.DropConnections() // the next request is silently lost

		assert.NoError(s, l.Extend(s.ctx))
	})
}

// The client repeats a slow extension on new connections, which these masters reject. That failure
// must not end the call while the first request may still succeed.
func TestExtendWaitsForSlowMastersThatAcceptNoFurtherConnection(t *testing.T) {
	onThreeMasters(t, seeds(1), func(s *situation) {
		var atClientLimit atomic.Bool
		s.goRedis = func(o *redis.Options) {
			o.OnConnect = func(context.Context, *redis.Conn) error {
				if atClientLimit.Load() {
					return errors.New("no further connection")
				}
				return nil
			}
		}
		c := s.clientAt(mediumTrip, redlock.WithMasterTimeout(longestTimeout))
		l := s.mustAcquire(c, plan.Writer)

		// Only the first round can succeed, and its replies are slow.
		atClientLimit.Store(true)
		c.SetTrips(usualTTL * 3 / 10)
		time.AfterFunc(usualTTL/10, func() { c.SetTrips(mediumTrip) }) // by then, the first round is in flight

		assert.NoError(s, l.Extend(s.ctx))
	})
}

// An application's dial hook may add TLS or a tunnel, so even an extension that dials outside the
// pool must use it.
func TestExtensionNeverDialsPastADialHook(t *testing.T) {
	onThreeMasters(t, seeds(1), func(s *situation) {
		s.goRedis = func(o *redis.Options) {
			o.DialerRetries = 1
			o.MaxRetries = plan.NoRetries
		}
		c := s.nearClient()
		l := s.mustAcquire(c, plan.Writer)
		time.Sleep(2 * second)
		for _, master := range c.Connections {
			master.AddHook(&brokenTunnel{}) // a dial past this hook would reach the master, and succeed
		}
		heal := c.BreakLinks(world.Refusal) // closes the open connections, so that the client must dial
		heal()

		err := l.Extend(s.ctx)

		assert.ErrorIs(s, err, redlock.ErrNoQuorum, "every dial must go through the broken tunnel")
		assert.NoError(s, l.Err(), "a failed extension must leave the current lease valid")
	})
}

// A brokenTunnel is a hook whose dials fail. It embeds scriptCounter only for the other methods of
// redis.Hook.
type brokenTunnel struct{ scriptCounter }

func (*brokenTunnel) DialHook(redis.DialHook) redis.DialHook {
	return func(context.Context, string, string) (net.Conn, error) {
		return nil, &net.OpError{Op: "dial", Err: errors.New("the tunnel is down")}
	}
}

func TestEachKindOfSetSurvivesLostRequestsWithALongMasterTimeout(t *testing.T) {
	for _, k := range []plan.Kind{plan.Writer, plan.Reader, plan.ThreeSlots} {
		for _, automatic := range []bool{false, true} {
			t.Run(fmt.Sprintf("%v, automatic=%t", k, automatic), func(t *testing.T) {
				onThreeMasters(t, seeds(1), func(s *situation) {
					c := s.clientAt(mediumTrip, redlock.WithMasterTimeout(longestTimeout))
					options := []redlock.Option{k.Option()}
					if automatic {
						options = append(options, redlock.WithAutoExtend(redlock.NoLimit))
					}
					set := s.mustAcquireAll(c, numberedNames(20), options...)

					time.Sleep(usualTTL / 4)
					c.DropConnections() // the first extension is silently lost

					for range 4 { // longer than the TTL
						if !automatic {
							require.NoError(s, set.Extend(s.ctx))
						}
						time.Sleep(extendInterval)
					}

					assert.NoError(s, set.Err())
				})
			})
		}
	}
}

// TryAcquire first gets an ordinary lease, and then extends it to place a minimum hold that is
// longer than the TTL. The outage begins between these two steps. The masters refuse each request
// at once, so the extension fails many times before it succeeds.
func TestTryAcquireRetriesItsMinimumHoldWhileTheFirstLeaseLasts(t *testing.T) {
	const hold, outage = 3 * usualTTL, usualTTL / 2
	onThreeMasters(t, seeds(1), func(s *situation) {
		c := s.nearClient()
		beginOutage := sync.OnceFunc(func() {
			heal := c.BreakLinks(world.Refusal)
			time.AfterFunc(outage, heal)
		})
		beginOutageAtFirstExtension := onRound(func(op redlock.Op) {
			if op == transport.OpExtend {
				beginOutage()
			}
		})

		l, err := c.TryAcquire(s.ctx, "lock", redlock.WithMinHold(hold), beginOutageAtFirstExtension)

		require.NoError(s, err)
		assert.GreaterOrEqual(s, s.Now(), outage, "the call must outlast the outage")
		assert.Greater(s, l.Remaining(), usualTTL, "the hold must lengthen the lease")
	})
}

// A master may have renewed the key as soon as the request was sent.
func TestExtendCountsTheLeaseFromItsRequest(t *testing.T) {
	const trip = 80 * ms
	onThreeMasters(t, seeds(1), func(s *situation) {
		l := s.mustAcquire(s.clientAt(trip), plan.Writer, redlock.WithDriftFactor(0.001))
		time.Sleep(second)

		require.NoError(s, l.Extend(s.ctx))

		assert.LessOrEqual(s, l.Remaining(), usualTTL-trip/2)
	})
}
