package main

import (
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestOperatorCommandsLeaveTimeForTheDialTimeout(t *testing.T) {
	for parameters, want := range map[string]time.Duration{"": 2 * time.Second, "?dial_timeout=30s": 31 * time.Second} {
		flags := masterFlags{urls: []string{"redis://127.0.0.1:1" + parameters}}
		_, c, disconnect, err := flags.connectOperator(new(cobra.Command)) // sends nothing
		testenv.NoError(t, err)
		if got := answerTimeout(c...); got != want {
			t.Errorf("%q: got %v, want %v", parameters, got, want)
		}
		disconnect()
	}
}
