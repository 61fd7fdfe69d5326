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
	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/internal/diagnosis"
	"github.com/quorumlock/quorumlock/internal/testing/testnet"
)

// failingDialer returns a dialer that fails with err, and never connects.
func failingDialer(err error) func(context.Context, string, string) (net.Conn, error) {
	return func(context.Context, string, string) (net.Conn, error) { return nil, err }
}

func TestExamineUsesTheClientsDialer(t *testing.T) {
	addr := testnet.Serve(t, func(net.Conn) { assert.Fail(t, "Examine bypassed the dialer") })
	dialer := failingDialer(errors.New("the tunnel is down"))

	for name, config := range map[string]*tls.Config{"plain": nil, "TLS": {}} {
		t.Run(name, func(t *testing.T) {
			health := examineWith(t, redis.Options{Addr: addr, TLSConfig: config, Dialer: dialer, DialerRetries: 1})

			assert.ErrorContains(t, errors.Join(health.Errors...), "the tunnel is down")
		})
	}
}

func TestExamineRecognizesARefusalOnWindows(t *testing.T) {
	const connectionRefused = syscall.Errno(10061) // WSAECONNREFUSED
	dialer := failingDialer(&net.OpError{Op: "dial", Err: os.NewSyscallError("connectex", connectionRefused)})

	health := examineWith(t, redis.Options{Addr: "127.0.0.1:1", Dialer: dialer, DialerRetries: 1})

	assert.Contains(t, findingCodes(health), diagnosis.FindingRefused, "findings: %v", health.Findings)
}
