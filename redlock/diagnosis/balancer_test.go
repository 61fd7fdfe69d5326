package diagnosis_test

import (
	"io"
	"net"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/alicebob/miniredis/v2/server"

	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/internal/testenv/testnet"
	"github.com/quorumlock/quorumlock/redlock/diagnosis"
)

func TestExamineDoesNotMistakeARestartForALoadBalancer(t *testing.T) {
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
	assertUsable(t, examine(t, s.Addr().String()))
	if asked.Load() < 2 {
		t.Error("Examine did not see both runs")
	}
}

func TestExamineWaitsForRoomOnAFullServer(t *testing.T) {
	master := startServer(t)
	for name, refusal := range map[string]string{"with a reason": "-ERR max number of clients reached\r\n", "as with TLS": ""} {
		t.Run(name, func(t *testing.T) {
			const refused = 4*3 + 2 // all probes, and at least two connections of the check
			var connections atomic.Int32
			assertUsable(t, examine(t, testnet.Serve(t, func(conn net.Conn) {
				if connections.Add(1) > refused {
					testnet.RelayTo(master.Addr())(conn)
					return
				}
				conn.Read(make([]byte, 1024))
				io.WriteString(conn, refusal)
			})))
		})
	}
}

func TestExamineStaysWithinALowConnectionLimit(t *testing.T) {
	m := examine(t, startServer(t, "CONFIG SET maxclients 10").Addr())
	if assertUsable(t, m); slices.Contains(findingCodes(m), diagnosis.FindingUntriedAddress) {
		t.Errorf("the probes have filled the server: %q", m.Warnings)
	}
}
