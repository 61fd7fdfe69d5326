package diagnosis_test

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"os"
	"syscall"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/internal/testenv/testnet"
	"github.com/quorumlock/quorumlock/redlock/diagnosis"
)

func TestExamineUsesTheDialerOfTheClient(t *testing.T) {
	addr := testnet.Serve(t, func(net.Conn) { t.Error("Examine went around the dialer") })
	for _, config := range []*tls.Config{nil, {}} {
		m := examineWith(t, redis.Options{Addr: addr, TLSConfig: config, DialerRetries: 1,
			Dialer: func(context.Context, string, string) (net.Conn, error) { return nil, errors.New("the tunnel is down") }})
		testenv.ErrorContains(t, errors.Join(m.Errors...), "the tunnel is down")
	}
}

func TestExamineRecognizesARefusalOnWindows(t *testing.T) {
	refusal := &net.OpError{Op: "dial", Err: os.NewSyscallError("connectex", syscall.Errno(10061))}
	m := examineWith(t, redis.Options{Addr: "127.0.0.1:1", DialerRetries: 1,
		Dialer: func(context.Context, string, string) (net.Conn, error) { return nil, refusal }})
	mustFind(t, m, diagnosis.FindingRefused)
}
