package link_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/fake"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock/internal/link"
)

// These tests run in virtual time, so every duration is exact.

const (
	ms     = time.Millisecond
	silent = clock.Forever // the round trip of a master that never replies
)

// newLink returns a link to one master for each round trip.
func newLink(roundTrips ...time.Duration) *link.Link {
	var masters []transport.Master
	for i, roundTrip := range roundTrips {
		master := fake.New(i+1, new(sync.Mutex), time.Now)
		route := func(time.Duration) fake.Trip { return fake.Trip{Back: roundTrip} }
		masters = append(masters, &fake.Link{Master: master, Run: master.Run, Route: route, Clock: clock.Runtime()})
	}
	return link.New(masters, clock.Runtime())
}

// post sends a request that times out after a second.
func post(l *link.Link) {
	l.Post(&transport.Request{Op: transport.OpLeave, Name: "lock", Timeout: time.Second})
}

func TestCloseWaitsForWorkUntilItsTimeout(t *testing.T) {
	const timeout = time.Minute
	tests := map[string]struct {
		start func(*link.Link)
		want  time.Duration
	}{
		"no work": {start: func(*link.Link) {}, want: 0},
		"a background function": {
			start: func(l *link.Link) { l.RunInBackground(func() { time.Sleep(time.Second) }) },
			want:  time.Second,
		},
		"a background function that ends with the link": {
			start: func(l *link.Link) { l.RunInBackground(func() { <-l.Lifetime.Done() }) },
			want:  0,
		},
		"the last reply to a posted request": {start: post, want: 30 * ms},
		"work that never ends":               {start: (*link.Link).BeginWork, want: timeout},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, start := newLink(10*ms, 20*ms, 30*ms), time.Now()
				test.start(l)

				l.Close(timeout)

				assert.Equal(t, test.want, time.Since(start))
			})
		})
	}
}

func TestEndWorkWakesEveryCallToClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, start := newLink(0), time.Now()
		l.BeginWork()
		time.AfterFunc(time.Second, l.EndWork)

		var closing sync.WaitGroup
		for range 3 {
			closing.Go(func() { l.Close(time.Minute) })
		}
		closing.Wait()

		assert.Equal(t, time.Second, time.Since(start))
	})
}

func TestStopStillLetsRequestsReachTheMasters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLink(10 * ms)
		assert.False(t, l.Closed())

		l.Stop()

		assert.True(t, l.Closed())
		release := transport.Request{Op: transport.OpRelease, Name: "lock", Timeout: time.Second}
		assert.NoError(t, l.Masters.Ask(t.Context(), 0, release).Err)
	})
}

func TestSleepEndsEarlyWithItsContextOrTheLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLink(0)
		slept := func(ctx context.Context) time.Duration {
			start := l.Clock.Now()
			l.Sleep(ctx, time.Minute)
			return l.Since(start)
		}
		assert.Equal(t, time.Minute, slept(t.Context()), "without an interruption")

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		assert.Equal(t, time.Second, slept(ctx), "until the context is done")

		time.AfterFunc(2*time.Second, l.Stop)
		assert.Equal(t, 2*time.Second, slept(t.Context()), "until the link is stopped")
	})
}

func TestRoundTripIsTheTimeInWhichAMajorityAnswered(t *testing.T) {
	tests := map[string]struct {
		roundTrips []time.Duration
		want       time.Duration
	}{
		"a slow minority":         {[]time.Duration{900 * ms, 3 * ms, 1 * ms, 800 * ms, 2 * ms}, 3 * ms},
		"a silent minority":       {[]time.Duration{silent, 3 * ms, 1 * ms, silent, 2 * ms}, 3 * ms},
		"only a minority answers": {[]time.Duration{silent, silent, 1 * ms, silent, 2 * ms}, 2 * ms},
		"no master answers":       {[]time.Duration{silent, silent, silent}, 0},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLink(test.roundTrips...)

				post(l)
				time.Sleep(time.Minute)

				assert.Equal(t, test.want, l.RoundTrip())
			})
		})
	}
}
