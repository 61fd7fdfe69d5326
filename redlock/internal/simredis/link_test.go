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

	"github.com/quorumlock/quorumlock/internal/testenv"
)

const (
	trip   = 8 * time.Millisecond
	setKey = "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1\r\nv\r\n"
)

// onLink runs f in virtual time, with an open connection.
func onLink(t *testing.T, f func(*testing.T, *Link, net.Conn)) {
	synctest.Test(t, func(t *testing.T) {
		network := NewNetwork(1)
		defer network.Close()
		l := network.NewServer().NewLink(trip)
		c, err := l.Dial(t.Context(), "", "")
		testenv.NoError(t, err)
		f(t, l, c)
	})
}

// outcome names the result of a dial or a read.
func outcome(err error) string {
	switch {
	case err == nil:
		return "works"
	case errors.Is(err, os.ErrDeadlineExceeded), errors.Is(err, context.DeadlineExceeded):
		return "silent"
	case errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.ECONNREFUSED):
		return "fails"
	}
	return err.Error()
}

// A view is what both ends show of one request, and the result of a new dial.
type view struct {
	ran         bool
	reply, dial string
}

// observe takes one second.
func observe(t *testing.T, l *Link, c net.Conn) view {
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	_, dialErr := l.Dial(ctx, "", "")
	<-ctx.Done()
	c.SetReadDeadline(time.Now())
	_, readErr := io.ReadFull(c, make([]byte, len("+OK\r\n")))
	value, _ := l.server.Get("k")
	return view{value != "", outcome(readErr), outcome(dialErr)}
}

func TestFaultsHoldUpOrLosePackets(t *testing.T) {
	breaks := func(f Fault) func(*Link) func() { return func(l *Link) func() { return l.Break(f) } }
	arrived, reset, lost := view{true, "works", "works"}, view{false, "fails", "works"}, view{false, "silent", "works"}
	for name, test := range map[string]struct {
		begin         func(*Link) (end func())
		during, after view
	}{
		"HoldsRequests": {breaks(Fault{HoldsRequests: true}), view{false, "silent", "silent"}, arrived},
		"HoldsReplies":  {breaks(Fault{HoldsReplies: true}), view{true, "silent", "silent"}, arrived},
		"Accepts":       {breaks(Fault{HoldsRequests: true, Accepts: true}), view{false, "silent", "works"}, arrived},
		"RequestDelay":  {breaks(Fault{RequestDelay: 1500 * time.Millisecond}), view{false, "silent", "works"}, arrived},
		"ReplyDelay":    {breaks(Fault{ReplyDelay: 1500 * time.Millisecond}), view{true, "silent", "works"}, arrived},
		"Refuses":       {breaks(Fault{Refuses: true}), view{false, "fails", "fails"}, reset},
		"Drop":          {func(l *Link) func() { l.Drop(); return func() {} }, lost, lost},
		"Stall":         {func(l *Link) func() { return l.server.Stall() }, view{false, "silent", "works"}, arrived},
		"Stop":          {func(l *Link) func() { return l.server.Stop() }, view{false, "fails", "fails"}, reset},
	} {
		onLink(t, func(t *testing.T, l *Link, c net.Conn) {
			end := test.begin(l)
			io.WriteString(c, setKey)
			during := observe(t, l, c)
			end()
			if after := observe(t, l, c); during != test.during || after != test.after {
				t.Errorf("%s: %+v, then %+v; want %+v, then %+v", name, during, after, test.during, test.after)
			}
		})
	}
}

func TestHeldRequestArrivesAfterItsConnectionIsClosed(t *testing.T) {
	onLink(t, func(t *testing.T, l *Link, c net.Conn) {
		heal := l.Break(Fault{HoldsRequests: true})
		io.WriteString(c, setKey)
		c.Close()
		time.Sleep(time.Minute)
		heal()
		synctest.Wait()
		if value, _ := l.server.Get("k"); value != "v" {
			t.Error("the request is lost")
		}
	})
}

func TestRoundTripTakesFromThreeQuartersOfTheTripToAllOfIt(t *testing.T) {
	onLink(t, func(t *testing.T, l *Link, c net.Conn) {
		for _, trip := range []time.Duration{trip, time.Second} {
			l.SetTrip(trip)
			for range 100 {
				began := time.Now()
				io.WriteString(c, setKey)
				if _, err := c.Read(make([]byte, 100)); err != nil || time.Since(began) < trip*3/4 || time.Since(began) > trip {
					t.Fatalf("%v of %v: %v", time.Since(began), trip, err)
				}
			}
		}
	})
}

func TestResetLosesTheReplyOnItsWay(t *testing.T) {
	onLink(t, func(t *testing.T, l *Link, c net.Conn) {
		io.WriteString(c, setKey)
		time.Sleep(trip * 5 / 8)
		l.Reset()
		if got, want := observe(t, l, c), (view{ran: true, reply: "fails", dial: "works"}); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	})
}

func TestBreakDelaysARequestSentAtTheSameInstant(t *testing.T) {
	onLink(t, func(t *testing.T, l *Link, c net.Conn) {
		io.WriteString(c, setKey)
		l.Break(Fault{RequestDelay: time.Minute})
		if got, want := observe(t, l, c), (view{reply: "silent", dial: "works"}); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	})
}

func TestTapReportsACommandWhenItIsSentAndWhenItHasRun(t *testing.T) {
	onLink(t, func(t *testing.T, l *Link, c net.Conn) {
		reports := make(chan string, 4)
		l.server.Tap(func(_ *Link, words []string, ran bool) { reports <- fmt.Sprint(words, ran) })
		io.WriteString(c, setKey[:10])
		io.WriteString(c, setKey[10:])
		for _, want := range []string{"[SET k v] false", "[SET k v] true"} {
			if got := <-reports; got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		}
	})
}
