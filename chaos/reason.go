package chaos

import (
	"errors"

	"github.com/quorumlock/quorumlock/redlock"
)

// Reason returns a short, human-readable description of err. It omits the errors from individual
// masters, but does mention a restarted master that cannot vote yet.
func Reason(err error) string {
	var quorum *redlock.QuorumError
	if !errors.As(err, &quorum) {
		return err.Error()
	}
	short := *quorum
	short.Errors = nil
	text := short.Error()
	if rejoin, ok := errors.AsType[*redlock.RejoinError](err); ok {
		text += ": a master " + rejoin.Error()
	}
	return text
}
