//go:build !race

package transport_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/internal/transport"
)

// A client counts a vote only once per server, and not at all if the server may have lost a lock. It
// learns both from the lines that surround the vote.
func TestScriptReportsTheServerWithItsVote(t *testing.T) {
	const (
		master = "\nrun_id:0123456789ab\nrole:master\nuptime_in_seconds:90\nevicted_keys:7"
		runID  = "0123456789ab"
		failed = "" // the script has returned an error instead of lines
	)
	vote := fmt.Sprint("\n", token, "\n", epoch.Unix(), " 0 ") // with the time, but without the uptime
	tests := []struct {
		name             string
		footer           string // the script's last argument
		info             string
		refuses, refusal string
		want             string
	}{
		{name: "the uptime", footer: "uptime", info: master, want: runID + vote + "90"},
		{name: "the evicted keys", footer: "uptime evictions", info: master, want: runID + vote + "90\nV7"},
		{name: "a negative uptime", footer: "uptime", info: "\nuptime_in_seconds:-90", want: vote + "0"},
		{name: "an unknown uptime", footer: "uptime", refuses: "INFO", refusal: "NOPERM refused", want: failed},
		{name: "a known server", footer: "time known 456789ab,", info: master, want: runID + vote + "0"},
		{
			name:   "an unknown server",
			footer: "time known 00000000,",
			info:   master,
			want:   runID + " " + strings.ReplaceAll(master, "\n", "\t") + vote + "0",
		},
		{name: "a replica that accepts writes", footer: "time", info: "\nrole:slave", want: failed},
		{name: "a replica that refuses writes", footer: "time", refuses: "SET", refusal: "READONLY no", want: failed},
	}
	in := newInterpreter(t, transport.IdentifyingScript)
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			withScriptServer(t, in, func(t *testing.T, s *scriptServer) {
				s.info, s.refuses, s.refusal = tt.info, strings.Fields(tt.refuses), tt.refusal
				args := []string{"mine", fmt.Sprint(token), "1000", "0", tt.footer} // an acquire; see batch.lua

				reply := s.eval([]string{"lock", "counter"}, args)

				assert.Equal(t, tt.want, reply)
			})
		})
	}
}
