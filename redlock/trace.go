package redlock

import (
	"context"
	"time"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// An Op is a request to the masters: acquire, confirm, extend or release.
type Op = transport.Op

// A Trace has callbacks for the events of a lock. Each callback is optional. [LogTrace] returns a Trace that writes a log. [JoinTraces]
// combines several.
//
// The client holds no mutex while it calls a callback. A callback that blocks delays its lock, but not the end of the lock's context. It
// must not wait for an Extend or a Release of that lock. Durations are measured by the client's clock. For the rollback of a failed
// attempt, the client calls only Refused and CleanedUp.
type Trace struct {
	// Acquiring is called when a caller begins to acquire a lock, after the client has checked the arguments. If done is not nil, the client
	// calls it with the token or the error when the call returns. AcquireAll does this once for each name that it asks for. In between, it
	// may get and release that lock, if it must wait for an earlier name.
	Acquiring func(ctx context.Context, name string) (done func(token Token, err error))

	RoundStarted   func(op Op, name string)                                            // a request is sent to all masters
	MasterAnswered func(op Op, name string, master int, took time.Duration, err error) // one master replied; err is nil if it granted
	Granted        func(name string, token Token, took time.Duration)                  // the lock was acquired; took is the duration of the last attempt
	Refused        func(name string, err error)                                        // one attempt to acquire failed
	Extended       func(name string, until time.Time)                                  // the lease was prolonged
	ExtendFailed   func(name string, err error)                                        // an extension failed; the client or the caller may try again
	Lost           func(name string, cause error)                                      // ErrExpired or ErrLost, once for a lock
	Released       func(name string, held time.Duration, err error)                    // the outcome of a release is known
	CleanedUp      func(name string, master int)                                       // a master that had missed a release has deleted the key
	LeadFailed     func(name string, err error)                                        // the function of Client.Lead returned an error after the loss of its lock

	// MasterUnfit is called once for an unfit master without which [Connect] or [Client.Start] has gone on, and once each time a master
	// becomes unfit under the running client. err is a *[MasterError] with a [Finding]. Only the trace of the client gets this call, not
	// that of a single lock.
	MasterUnfit func(master int, err error)

	// OtherList is called if a master shows a client whose masters or quorum do not fit those of this one, so that both can hold the lock.
	// err is a [Finding]. The call comes at most once a minute for a lock, and for at most 16 locks. docs/operate/changing-masters.md says more.
	OtherList func(name string, err error)

	// Stuck is called if a lock that will not end by itself keeps callers out, see [WithStuckAfter]. err is a *[StuckError]. Without this
	// callback, the client logs an error to [slog.Default].
	//
	// The client looks at a lock once a caller has waited for 5 s, or is refused 5 s or more after an earlier one. It looks again at most
	// once a minute, and reports each time. If the masters do not show the age of a holder, the client counts from its first look.
	Stuck func(name string, err error)

	// NodeAnswered is the former name of MasterAnswered. The client calls both. [LogTrace] sets this one, for programs that wrap it.
	//
	// Deprecated: Use MasterAnswered.
	NodeAnswered func(op Op, name string, master int, took time.Duration, err error)
}
