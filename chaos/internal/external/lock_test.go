//go:build unix

package external

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/redlock"
)

// These are replies of a lock program. A program may send emptyError for an exception without a
// message, so that reply must not count as a success.
const (
	opened     = `{"error":null}`
	granted    = `{"granted":true}`
	emptyError = `{"error":""}`
)

// startReplying starts a lock program that answers each request with the next of the given replies.
// Start itself sends the first request.
func startReplying(t *testing.T, replies ...string) (chaos.Locker, error) {
	// The script prints one of its arguments per request. The last read keeps it running afterward.
	command := `sh -c 'for reply; do read request; echo "$reply"; done; read request' sh`
	for _, reply := range replies {
		command += " '" + reply + "'"
	}

	lock, err := Start(command, Open{}, func(err error) { require.NoError(t, err, "the program failed") })
	require.NotNil(t, lock, "the program did not start: %v", err)
	t.Cleanup(func() { lock.(*locker).program.stdin.Close() })
	return lock, err
}

func TestStartTreatsAnEmptyErrorAsAFailure(t *testing.T) {
	_, err := startReplying(t, emptyError)

	assert.ErrorIs(t, err, ErrProgram)
}

func TestLockCallsTreatAnEmptyErrorAsAFailure(t *testing.T) {
	lock, err := startReplying(t,
		opened,     // Start
		emptyError, // Acquire
		granted,    // Acquire
		emptyError, // Remaining
		emptyError, // Extend
		emptyError, // Release
	)
	require.NoError(t, err)

	_, err = lock.Acquire(t.Context(), "")
	require.ErrorIs(t, err, redlock.ErrNoQuorum)

	held, err := lock.Acquire(t.Context(), "")
	require.NoError(t, err)

	assert.Zero(t, held.Remaining(), "Remaining cannot return an error, so it must report no time left")
	assert.ErrorContains(t, held.Extend(t.Context()), `empty "error" field`)
	assert.ErrorContains(t, held.Release(t.Context()), `empty "error" field`)
}

func TestDoFailsIfThereIsNoReply(t *testing.T) {
	p, err := start(`sh -c 'while read request; do :; done'`, time.Millisecond)
	require.NoError(t, err)
	defer p.stdin.Close()

	_, err = p.do(request{Do: "open"})

	assert.ErrorIs(t, err, chaos.ErrNoReply)
}

func TestDoNamesAFieldOfTheWrongType(t *testing.T) {
	p, err := start(`sh -c 'read request; echo "$0"; read request' '{"token":"17"}'`, time.Minute)
	require.NoError(t, err)
	defer p.stdin.Close()

	_, err = p.do(request{Do: "acquire"})

	assert.ErrorContains(t, err, `the field "token" must be a 64-bit integer, but is a JSON string`)
}
