package main

import (
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/internal/dial"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

var realAnswerTimeout = minAnswerTimeout

// useRealAnswerTimeout undoes the change of TestMain, for a test that is not parallel.
func useRealAnswerTimeout(t *testing.T) {
	before := minAnswerTimeout
	minAnswerTimeout = realAnswerTimeout
	t.Cleanup(func() { minAnswerTimeout = before })
}

func TestOperatorCommandsLeaveTimeForTheDialTimeout(t *testing.T) {
	useRealAnswerTimeout(t)
	for parameters, want := range map[string]time.Duration{"": 2 * time.Second, "?dial_timeout=30s": 31 * time.Second} {
		flags := masterFlags{urls: []string{"redis://127.0.0.1:1" + parameters}}
		c, err := flags.dial() // sends nothing
		testenv.NoError(t, err)
		if got := answerTimeout(c...); got != want {
			t.Errorf("%q: got %v, want %v", parameters, got, want)
		}
		c.close()
	}
}

func TestCommandsTryAllAddressesOfANameWithinTheShortDialTimeout(t *testing.T) {
	all, err := (&masterFlags{urls: []string{"redis://a.test", "rediss://b.test"}}).options()
	testenv.NoError(t, err)
	for _, o := range all {
		if !dial.HasDialer(o) || o.DialTimeout != time.Second {
			t.Errorf("%s has another dialer, or the dial timeout %v", o.Addr, o.DialTimeout)
		}
	}
}
