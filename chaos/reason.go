package chaos

import (
	"errors"

	"github.com/quorumlock/quorumlock/redlock"
)

// Reason returns a short text of an error for the reader. It omits the errors of the single masters, except that a restarted master
// does not vote yet.
func Reason(err error) string {
	var quorum *redlock.QuorumError
	if !errors.As(err, &quorum) {
		return err.Error()
	}
	short := *quorum
	short.Errors = nil
	text := short.Error()
	var rejoin *redlock.RejoinError
	if errors.As(err, &rejoin) {
		text += ": a master " + rejoin.Error()
	}
	return text
}
