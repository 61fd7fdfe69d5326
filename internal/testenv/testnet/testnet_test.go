package testnet

import (
	"io"
	"net"
	"testing"

	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestServeEndsAlthoughAClientStaysOpen(t *testing.T) {
	var client net.Conn
	t.Run("a test that leaves its client open", func(t *testing.T) {
		accepted := make(chan struct{})
		var err error
		client, err = net.Dial("tcp", Serve(t, func(conn net.Conn) {
			close(accepted)
			io.Copy(io.Discard, conn)
		}))
		testenv.NoError(t, err)
		<-accepted
	})
	defer client.Close()
	_, err := client.Read(make([]byte, 1))
	testenv.ErrorIs(t, err, io.EOF)
}
