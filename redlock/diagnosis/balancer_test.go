package diagnosis_test

import (
	"slices"
	"sync/atomic"
	"testing"

	"github.com/alicebob/miniredis/v2/server"

	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestExamineTakesARestartForOneServer(t *testing.T) {
	s, err := server.NewServer("127.0.0.1:0")
	testenv.NoError(t, err)
	t.Cleanup(s.Close)
	var asked atomic.Int32
	testenv.NoError(t, s.Register("INFO", func(p *server.Peer, _ string, args []string) {
		switch {
		case !slices.Contains(args, "server"):
			p.WriteBulk("# Replication\r\nrole:master\r\n")
		case asked.Add(1) == 1:
			p.WriteBulk("# Server\r\nrun_id:before\r\n")
		default:
			p.WriteBulk("# Server\r\nrun_id:after\r\n")
		}
	}))
	for _, command := range []string{"EVAL", "EVALSHA"} {
		testenv.NoError(t, s.Register(command, func(p *server.Peer, _ string, _ []string) { p.WriteLen(0) }))
	}
	mustPass(t, examine(t, s.Addr().String()))
	if asked.Load() < 2 {
		t.Error("Examine did not see both runs")
	}
}
