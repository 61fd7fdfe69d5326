package locks

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testnet"
)

// startBrokenServer returns the address of a server that closes every connection immediately.
func startBrokenServer(t *testing.T) string {
	t.Helper()
	return testnet.Serve(t, func(net.Conn) {})
}

// A nil pointer inside the returned interface would make a lock that failed to open look usable.
func TestOpenReturnsNoLockWithAnError(t *testing.T) {
	broken := startBrokenServer(t)
	tests := []struct {
		kind    Kind
		servers []string
	}{
		{kind: rueidislockKind, servers: []string{"redis://" + broken}},
		{kind: postgresRowKind, servers: []string{broken}},
		{kind: zooKeeperKind, servers: []string{broken}},
		{kind: etcdKind, servers: nil}, // its client would not notice a broken server yet
	}
	for _, tt := range tests {
		t.Run(tt.kind.Name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond) // ends the retries
			defer cancel()

			lock, err := tt.kind.open(ctx, Config{Name: "lock", TTL: time.Second, Servers: tt.servers})

			require.Error(t, err)
			if lock != nil { // assert.Nil would accept a nil pointer inside the interface
				t.Errorf("the lock: got a %T, want nil", lock)
			}
		})
	}
}

func TestFailedOpenDiscardsThePreviousLock(t *testing.T) {
	s := server{kind: postgresAdvisoryKind} // it opens without connecting
	servers := []string{startBrokenServer(t)}
	_, err := s.handle(t.Context(), request{Do: "open", Lock: "first", TTL: 1000, Servers: servers})
	require.NoError(t, err)

	_, openErr := s.handle(t.Context(), request{Do: "open", Lock: "second", TTL: 1000, Servers: nil})
	_, acquireErr := s.handle(t.Context(), request{Do: "acquire"})

	require.ErrorContains(t, openErr, "0 servers")
	require.ErrorContains(t, acquireErr, "the lock is not open")
}
