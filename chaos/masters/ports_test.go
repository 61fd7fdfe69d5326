package masters_test

import (
	"net"
	"testing"

	"github.com/quorumlock/quorumlock/chaos/masters"
	"github.com/quorumlock/quorumlock/chaos/masters/embedded"
	"github.com/quorumlock/quorumlock/chaos/masters/masterstest"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestKillKeepsThePortReserved(t *testing.T) {
	m := masterstest.Start(t, masters.Config{Kind: embedded.Kind, N: 1, Dir: t.TempDir()})[0]
	testenv.NoError(t, m.Kill(t.Context()))
	if other, err := net.ListenPacket("udp", m.Addr()); err == nil {
		other.Close()
		t.Error("another master can reserve the port")
	}
}
