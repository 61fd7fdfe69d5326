package diagnosis_test

import (
	"io"
	"net"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/diagnosis"
	"github.com/quorumlock/quorumlock/internal/testing/testnet"
)

// Two run_ids at one address usually mean a load balancer, but a restart changes the run_id too.
func TestExamineDoesNotMistakeARestartForALoadBalancer(t *testing.T) {
	s, err := server.NewServer("127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(s.Close)

	// The server's run_id changes once, after the first INFO that asks for it.
	var asked atomic.Int32
	require.NoError(t, s.Register("INFO", func(p *server.Peer, _ string, args []string) {
		switch {
		case !slices.Contains(args, "server"):
			p.WriteBulk("# Replication\r\nrole:master\r\n")
		case asked.Add(1) == 1:
			p.WriteBulk("# Server\r\nrun_id:before\r\n")
		default:
			p.WriteBulk("# Server\r\nrun_id:after\r\n")
		}
	}))

	// Every script succeeds with an empty reply.
	for _, command := range []string{"EVAL", "EVALSHA"} {
		require.NoError(t, s.Register(command, func(p *server.Peer, _ string, _ []string) { p.WriteLen(0) }))
	}

	health := examine(t, s.Addr().String())

	assertUsable(t, health)
	assert.GreaterOrEqual(t, asked.Load(), int32(2), "Examine must see both run_ids")
}

func TestExamineRetriesIfTheServerIsAtItsConnectionLimit(t *testing.T) {
	// Examine probes for a load balancer with four waves of three connections. Refusing two more than
	// that also hits the connection of the check itself at least twice.
	const refused = 4*3 + 2
	master := startServer(t)

	tests := map[string]struct{ refusal string }{
		"with an error reply":          {refusal: "-ERR max number of clients reached\r\n"},
		"without a reply, as with TLS": {refusal: ""},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			// This address refuses the first connections, and relays all later ones to the master.
			var connections atomic.Int32
			addr := testnet.Serve(t, func(conn net.Conn) {
				if connections.Add(1) > refused {
					testnet.RelayTo(master.Addr())(conn)
					return
				}
				conn.Read(make([]byte, 1024)) // waits for the first command
				io.WriteString(conn, test.refusal)
			})

			health := examine(t, addr)

			assertUsable(t, health)
		})
	}
}

// The probe for a load balancer opens twelve connections in all, which fit a limit of ten only if they are not
// open at the same time.
func TestExamineStaysWithinALowConnectionLimit(t *testing.T) {
	master := startServer(t, "CONFIG SET maxclients 10")

	health := examine(t, master.Addr())

	assertUsable(t, health)
	assert.NotContains(t, findingCodes(health), diagnosis.FindingUntriedAddress, "findings: %v", health.Findings)
}
