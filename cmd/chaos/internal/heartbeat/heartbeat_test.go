package heartbeat

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestWriterAddsALineOnlyAfterSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		w := Start(&out, "starting")
		time.Sleep(2*Silence + time.Second)
		w.Begin("testing")
		for range 3 {
			fmt.Fprintln(w, "progress")
			time.Sleep(Silence - time.Second)
		}
		time.Sleep(2 * time.Second)
		w.Stop()
		time.Sleep(time.Hour)
		const want = "still starting (15s elapsed)\nstill starting (30s elapsed)\n" +
			"progress\nprogress\nprogress\nstill testing (1m14s elapsed)\n"
		if out.String() != want {
			t.Errorf("the output is\n%s", &out)
		}
	})
}

func TestWriterDoesNotInterruptAQuestion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		w := Start(&out, "starting")
		fmt.Fprint(w, "Continue? [y/N] ")
		time.Sleep(time.Minute + time.Second)
		w.Begin("testing")
		time.Sleep(Silence)
		w.Stop()
		if want := "Continue? [y/N] still testing (1m15s elapsed)\n"; out.String() != want {
			t.Errorf("the output is\n%s", &out)
		}
	})
}
