package simredis

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	trip   = 8 * time.Millisecond                        // the link's longest round trip
	setKey = "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r\n" // SET k v
)

// onLink runs f in virtual time, with an open connection.
func onLink(t *testing.T, f func(*testing.T, *Link, net.Conn)) {
	synctest.Test(t, func(t *testing.T) {
		const seed = 1
		network := NewNetwork(seed)
		defer network.Close()
		l := network.NewServer().NewLink(trip)
		c, err := l.Dial(t.Context(), "", "")
		require.NoError(t, err)
		f(t, l, c)
	})
}

// The expected outcomes of a dial or a read.
const (
	works  = "works"
	silent = "silent" // it times out
	fails  = "fails"  // the connection is refused or reset
)

// outcome names the result of a dial or a read.
func outcome(err error) string {
	switch {
	case err == nil:
		return works
	case errors.Is(err, os.ErrDeadlineExceeded), errors.Is(err, context.DeadlineExceeded):
		return silent
	case errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.ECONNREFUSED):
		return fails
	}
	return err.Error()
}

// An observation is what became of a setKey request, and of a new dial.
type observation struct {
	ran         bool   // whether the server has run the request
	reply, dial string // see outcome
}

// observe dials again, waits for one second, and then looks for the effect of setKey and its reply.
func observe(t *testing.T, l *Link, c net.Conn) observation {
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	_, dialErr := l.Dial(ctx, "", "")
	<-ctx.Done()

	c.SetReadDeadline(time.Now())
	_, readErr := io.ReadFull(c, make([]byte, len("+OK\r\n")))
	value, _ := l.server.Get("k")
	return observation{ran: value != "", reply: outcome(readErr), dial: outcome(dialErr)}
}

// Each case sends one request during a fault, and observes the link before and after the fault is
// healed. As with TCP, a packet that was only held up arrives in the end.
func TestFaultsHoldUpOrLosePackets(t *testing.T) {
	breaks := func(f Fault) func(*Link) func() { return func(l *Link) func() { return l.Break(f) } }
	var (
		arrived    = observation{ran: true, reply: works, dial: works}
		notArrived = observation{ran: false, reply: silent, dial: works}
		refused    = observation{ran: false, reply: fails, dial: fails}
		reset      = observation{ran: false, reply: fails, dial: works}
	)
	const delay = 1500 * time.Millisecond // ends between the observations, at 1 s and 2 s

	tests := map[string]struct {
		inject                func(*Link) (heal func())
		wantDuring, wantAfter observation
	}{
		"HoldsRequests": {
			inject:     breaks(Fault{HoldsRequests: true}),
			wantDuring: observation{ran: false, reply: silent, dial: silent},
			wantAfter:  arrived,
		},
		"HoldsReplies": {
			inject:     breaks(Fault{HoldsReplies: true}),
			wantDuring: observation{ran: true, reply: silent, dial: silent},
			wantAfter:  arrived,
		},
		"ReplyDelay": {
			inject:     breaks(Fault{ReplyDelay: delay}),
			wantDuring: observation{ran: true, reply: silent, dial: works},
			wantAfter:  arrived,
		},
		// Drop silences the open connection for good, but does not affect new ones.
		"Drop": {
			inject: func(l *Link) func() {
				l.Drop()
				return func() {}
			},
			wantDuring: notArrived,
			wantAfter:  notArrived,
		},
		"Accepts": {
			inject:     breaks(Fault{HoldsRequests: true, Accepts: true}),
			wantDuring: notArrived,
			wantAfter:  arrived,
		},
		"RequestDelay": {
			inject:     breaks(Fault{RequestDelay: delay}),
			wantDuring: notArrived,
			wantAfter:  arrived,
		},
		"Refuses": {
			inject:     breaks(Fault{Refuses: true}),
			wantDuring: refused,
			wantAfter:  reset,
		},
		"Stall": {
			inject:     func(l *Link) func() { return l.server.Stall() },
			wantDuring: notArrived,
			wantAfter:  arrived,
		},
		"Stop": {
			inject:     func(l *Link) func() { return l.server.Stop() },
			wantDuring: refused,
			wantAfter:  reset,
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			onLink(t, func(t *testing.T, l *Link, c net.Conn) {
				heal := tt.inject(l)
				io.WriteString(c, setKey)
				assert.Equal(t, tt.wantDuring, observe(t, l, c), "during the fault")

				heal()
				assert.Equal(t, tt.wantAfter, observe(t, l, c), "after the fault")
			})
		})
	}
}

func TestHeldRequestArrivesAfterItsConnectionIsClosed(t *testing.T) {
	onLink(t, func(t *testing.T, l *Link, c net.Conn) {
		heal := l.Break(Fault{HoldsRequests: true})
		io.WriteString(c, setKey)
		c.Close()
		time.Sleep(time.Minute) // any time far beyond the round trip will do

		heal()
		synctest.Wait()

		value, _ := l.server.Get("k")
		assert.Equal(t, "v", value)
	})
}

func TestRoundTripTakes75To100PercentOfTheConfiguredTime(t *testing.T) {
	onLink(t, func(t *testing.T, l *Link, c net.Conn) {
		for _, configured := range []time.Duration{trip, time.Second} {
			l.SetTrip(configured)
			for range 100 {
				began := time.Now()
				io.WriteString(c, setKey)
				_, err := c.Read(make([]byte, 100))
				took := time.Since(began)

				require.NoError(t, err)
				require.GreaterOrEqual(t, took, configured*3/4)
				require.LessOrEqual(t, took, configured)
			}
		}
	})
}

func TestResetLosesTheReplyOnItsWay(t *testing.T) {
	onLink(t, func(t *testing.T, l *Link, c net.Conn) {
		io.WriteString(c, setKey)
		// The request arrives by 4/8 of the round trip, and the reply no sooner than 6/8.
		time.Sleep(trip * 5 / 8)

		l.Reset()

		assert.Equal(t, observation{ran: true, reply: fails, dial: works}, observe(t, l, c))
	})
}

func TestBreakDelaysARequestSentAtTheSameInstant(t *testing.T) {
	onLink(t, func(t *testing.T, l *Link, c net.Conn) {
		io.WriteString(c, setKey)

		l.Break(Fault{RequestDelay: time.Minute}) // longer than observe waits

		assert.Equal(t, observation{ran: false, reply: silent, dial: works}, observe(t, l, c))
	})
}

func TestTapReportsACommandWhenItIsSentAndWhenItHasRun(t *testing.T) {
	onLink(t, func(t *testing.T, l *Link, c net.Conn) {
		reports := make(chan string, 4)
		l.server.Tap(func(_ *Link, words []string, ran bool) { reports <- fmt.Sprintf("%v ran=%t", words, ran) })

		// The command is reported as a whole, even though it is written in two parts.
		io.WriteString(c, setKey[:10])
		io.WriteString(c, setKey[10:])

		assert.Equal(t, "[SET k v] ran=false", <-reports)
		assert.Equal(t, "[SET k v] ran=true", <-reports)
	})
}
