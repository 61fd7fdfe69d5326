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

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/internal/simredis"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// People choose such timeouts when their masters are slow.
var longTimeouts = []time.Duration{usualTTL / 8, usualTTL / 5, usualTTL * 2 / 5, usualTTL * 9 / 10}

func TestAutoExtendSurvivesAnOutageWithALongMasterTimeout(t *testing.T) {
	for _, timeout := range longTimeouts {
		for name, outage := range map[string]simredis.Fault{"refusal": refusal, "cut": partition} {
			t.Run(fmt.Sprint(timeout, " ", name), func(t *testing.T) {
				onMasters(t, []int{3}, 4, func(s *situation) {
					c := s.clientAt(mediumTrip, redlock.WithMasterTimeout(timeout))
					l := s.mustAcquire(c, writer, redlock.WithAutoExtend(redlock.NoLimit))
					time.Sleep(usualTTL/3 - s.upTo(usualTTL/5))
					heal := c.breakLinks(outage)
					time.Sleep(usualTTL / 5)
					heal()
					time.Sleep(2 * usualTTL)
					must(s, l.Err())
				})
			})
		}
	}
}

func TestAutoExtendKeepsALockOnMastersThatUseMostOfALongTimeout(t *testing.T) {
	for _, timeout := range longTimeouts {
		onMasters(t, []int{3}, 1, func(s *situation) {
			c := s.clientAt(mediumTrip, redlock.WithMasterTimeout(timeout))
			l := s.mustAcquire(c, writer, redlock.WithAutoExtend(redlock.NoLimit))
			for _, link := range c.links {
				link.SetTrip(min(timeout*9/10, usualTTL*2/5))
			}
			time.Sleep(5 * usualTTL)
			must(s, l.Err())
		})
	}
}

func TestExtendSurvivesAnOutageAfterAMinimumHold(t *testing.T) {
	const hold = 8 * usualTTL
	onMasters(t, []int{3}, 1, func(s *situation) {
		c := s.clientAt(mediumTrip, redlock.WithMasterTimeout(usualTTL*9/10))
		l := s.mustAcquire(c, writer, redlock.WithMinHold(hold))
		for s.now() < hold {
			time.Sleep(usualTTL / 3)
			must(s, l.Extend(s.ctx))
		}
		time.Sleep(usualTTL / 3)
		for _, link := range c.links {
			link.Drop() // the open connections lose all packets from now on
		}
		must(s, l.Extend(s.ctx))
	})
}

func TestExtendWaitsForSlowMastersThatAcceptNoFurtherConnection(t *testing.T) {
	onMasters(t, []int{3}, 1, func(s *situation) {
		var full atomic.Bool
		s.goRedis = func(o *redis.Options) {
			o.OnConnect = func(context.Context, *redis.Conn) error {
				if full.Load() {
					return errors.New("no further connection")
				}
				return nil
			}
		}
		c := s.clientAt(mediumTrip, redlock.WithMasterTimeout(usualTTL*9/10))
		l := s.mustAcquire(c, writer)
		full.Store(true)
		for _, link := range c.links {
			link.SetTrip(usualTTL * 3 / 10)
		}
		time.AfterFunc(usualTTL/10, func() { // the first round is on its way
			for _, link := range c.links {
				link.SetTrip(mediumTrip)
			}
		})
		must(s, l.Extend(s.ctx))
	})
}

func TestExtensionNeverDialsPastADialHook(t *testing.T) {
	onMasters(t, []int{3}, 1, func(s *situation) {
		s.goRedis = func(o *redis.Options) { o.DialerRetries, o.MaxRetries = 1, -1 }
		c := s.nearClient()
		l := s.mustAcquire(c, writer)
		time.Sleep(2 * second)
		for _, master := range c.connections {
			master.AddHook(&brokenTunnel{}) // a dial past this hook would reach the master, and succeed
		}
		c.breakLinks(refusal)()
		if err := l.Extend(s.ctx); !errors.Is(err, redlock.ErrNoQuorum) {
			s.Errorf("Extend: %v", err)
		}
		must(s, l.Err())
	})
}

// A brokenTunnel is a hook whose dials fail.
type brokenTunnel struct{ scriptCounter }

func (*brokenTunnel) DialHook(redis.DialHook) redis.DialHook {
	return func(context.Context, string, string) (net.Conn, error) {
		return nil, &net.OpError{Op: "dial", Err: errors.New("the tunnel is down")}
	}
}

func TestEachKindOfSetSurvivesLostRequestsWithALongMasterTimeout(t *testing.T) {
	for _, k := range []kind{writer, reader, 3} {
		for _, automatic := range []bool{false, true} {
			onMasters(t, []int{3}, 1, func(s *situation) {
				c := s.clientAt(mediumTrip, redlock.WithMasterTimeout(usualTTL*9/10))
				options := []redlock.Option{k.option()}
				if automatic {
					options = append(options, redlock.WithAutoExtend(redlock.NoLimit))
				}
				set, err := c.AcquireAll(s.ctx, numberedNames(20), options...)
				must(s, err)
				time.Sleep(usualTTL / 4)
				for _, link := range c.links {
					link.Drop()
				}
				for range 4 {
					if !automatic {
						must(s, set.Extend(s.ctx))
					}
					time.Sleep(usualTTL / 3)
				}
				must(s, set.Err())
			})
		}
	}
}

// The masters refuse each request at once, so the extension that places the hold fails many times.
func TestTryAcquireRetriesItsMinimumHoldWhileTheFirstLeaseLasts(t *testing.T) {
	const hold = 3 * usualTTL
	onMasters(t, []int{3}, 1, func(s *situation) {
		c := s.nearClient()
		beginOutage := sync.OnceFunc(func() { time.AfterFunc(usualTTL/2, c.breakLinks(refusal)) })
		l, err := c.TryAcquire(s.ctx, "lock", redlock.WithMinHold(hold), onRound(func(op redlock.Op) {
			if op == transport.OpExtend {
				beginOutage()
			}
		}))
		must(s, err)
		if s.now() < usualTTL/2 || l.Remaining() <= usualTTL {
			s.Errorf("after %v, the lock is valid for %v", s.now(), l.Remaining())
		}
	})
}
