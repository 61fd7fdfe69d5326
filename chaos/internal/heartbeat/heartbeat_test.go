package heartbeat

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestWriterAddsALineOnlyAfterSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		w := Start(&out, "starting")

		time.Sleep(2*Silence + time.Second) // two heartbeats
		w.Begin("testing")
		for range 3 {
			fmt.Fprintln(w, "progress")
			time.Sleep(Silence - time.Second) // too short for a heartbeat
		}
		time.Sleep(2 * time.Second) // completes the last silence
		w.Stop()
		time.Sleep(time.Hour) // no heartbeat follows Stop

		// Silence is 15 s. The last progress line is at 31 + 2*14 = 59 s, so the next heartbeat is at 74 s.
		const want = "still starting (15s elapsed)\nstill starting (30s elapsed)\n" +
			"progress\nprogress\nprogress\nstill testing (1m14s elapsed)\n"
		assert.Equal(t, want, out.String())
	})
}

func TestWriterDoesNotInterruptAQuestion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		w := Start(&out, "starting")

		fmt.Fprint(w, "Continue? [y/N] ") // the unfinished line suppresses heartbeats until Begin
		time.Sleep(time.Minute + time.Second)
		w.Begin("testing")
		time.Sleep(Silence)
		w.Stop()

		assert.Equal(t, "Continue? [y/N] still testing (1m15s elapsed)\n", out.String())
	})
}
