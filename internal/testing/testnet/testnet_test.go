package testnet

import (
	"io"
	"net"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestServeStopsEvenIfAClientStaysConnected(t *testing.T) {
	var client net.Conn
	t.Run("a test that leaves its client open", func(t *testing.T) {
		accepted := make(chan struct{})
		addr := Serve(t, func(conn net.Conn) {
			close(accepted)
			io.Copy(io.Discard, conn)
		})

		var err error
		client, err = net.Dial("tcp", addr)
		require.NoError(t, err)
		<-accepted
	})
	defer client.Close()

	// The subtest's cleanup has returned, and has closed the server's end.
	_, err := client.Read(make([]byte, 1))
	require.ErrorIs(t, err, io.EOF)
}
