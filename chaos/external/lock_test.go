//go:build unix

package external

import (
	"testing"

	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
)

// replying returns a program that gives these replies in turn.
func replying(replies string) string {
	return `sh -c 'for reply; do read request; echo "$reply"; done; read request' sh ` + replies
}

func TestLockCallsTreatAnEmptyErrorAsAFailure(t *testing.T) {
	const empty = ` '{"error":""}' `
	fail := func(err error) { t.Fatal(err) }
	l, err := Start(replying(empty), Open{}, fail)
	testenv.ErrorIs(t, err, ErrProgram)
	l.(*locker).program.stdin.Close()

	l, err = Start(replying(`'{"error":null}'`+empty+`'{"granted":true}'`+empty+empty+empty), Open{}, fail)
	testenv.NoError(t, err)
	defer l.(*locker).program.stdin.Close()
	_, err = l.Acquire(t.Context(), "")
	testenv.ErrorIs(t, err, redlock.ErrNoQuorum)
	hold, err := l.Acquire(t.Context(), "")
	testenv.NoError(t, err)
	if left := hold.Remaining(); left != 0 {
		t.Errorf("%v remain", left)
	}
	testenv.ErrorContains(t, hold.Extend(t.Context()), `empty "error" field`)
	testenv.ErrorContains(t, hold.Release(t.Context()), `empty "error" field`)
}
