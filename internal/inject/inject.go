// Package inject builds lock clients over simulated masters and with repeatable randomness, for the
// harness and the project's tests. Neither belongs in the API of package redlock: a wrong master or a
// weak source of randomness breaks the lock, and users have package redlocktest.
package inject

import (
	"io"

	"github.com/quorumlock/quorumlock/internal/testhook"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// NewOver returns a client for arbitrary masters, such as simulated ones. Errors match
// [redlock.ErrInvalid].
func NewOver(masters []transport.Master, opts ...redlock.Option) (*redlock.Client, error) {
	client, err := testhook.NewOver(masters, opts)
	return client.(*redlock.Client), err
}

// WithRandom replaces crypto/rand as the client's source of randomness. If reading from r fails, the
// call's error wraps r's error.
func WithRandom(r io.Reader) redlock.Option { return testhook.WithRandom(r).(redlock.Option) }
