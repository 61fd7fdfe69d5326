package redlock

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// An Op is the kind of a request to the masters, such as acquire, confirm, extend or release.
type Op = transport.Op

// A Trace has callbacks for the events of a lock. Each callback is optional. [LogTrace] returns a
// Trace that writes a log. [JoinTraces] combines several.
//
// The client holds no mutex while it calls a callback. A callback that blocks delays the operations
// of its lock, but the lock's context still ends on time. A callback must not wait for an Extend or
// a Release of that lock. Durations are measured by the client's clock. For the rollback of a
// failed attempt, the client calls only Refused and CleanedUp.
type Trace struct {
	// Acquiring is called when a caller begins to acquire a lock, after the client has checked the
	// arguments. If the returned function done is not nil, the client calls it with the token or
	// the error when the call returns.
	//
	// AcquireAll calls Acquiring once for each name that it asks for. Before it calls done, it may
	// get that lock and release it again, if it must wait for an earlier name.
	Acquiring func(ctx context.Context, name string) (done func(token Token, err error))

	// RoundStarted is called before the client asks all masters to acquire, confirm, extend or
	// release a lock. It is not called for other requests, such as a waiter's poll or a repair.
	RoundStarted func(op Op, name string)

	// MasterAnswered is called when one master has replied to a request for which the client calls
	// RoundStarted. err is nil if the master granted the request.
	MasterAnswered func(op Op, name string, master int, took time.Duration, err error)

	// Granted is called when an attempt has got the lock. took is the duration of that attempt. The
	// call may still fail and release the lock, if it cannot place a minimum hold or get the other
	// locks of AcquireAll.
	Granted func(name string, token Token, took time.Duration)

	// Refused is called when one attempt to acquire the lock has failed.
	Refused func(name string, err error)

	// Extended is called when the lease has been prolonged.
	Extended func(name string, until time.Time)

	// ExtendFailed is called when an extension has failed. The client or the caller may try again.
	ExtendFailed func(name string, err error)

	// Lost is called once if a lock is lost. cause matches ErrExpired or ErrLost.
	Lost func(name string, cause error)

	// Released is called when the outcome of a release is known.
	Released func(name string, held time.Duration, err error)

	// CleanedUp is called when a master first answers a release that the client has repeated in the
	// background. The master has then deleted the key, keeps it for the minimum hold, or did not
	// have it.
	CleanedUp func(name string, master int)

	// LeadFailed is called if the function of [Client.Lead] returns an error after it has lost its
	// lock.
	LeadFailed func(name string, err error)

	// MasterUnfit is called once if [Connect] or [Client.Start] goes on without an unfit master,
	// and once each time a master becomes unfit while the client runs. err is a *[MasterError] with
	// a [Finding]. Only the trace of the client gets this call, and not the trace of a single lock.
	MasterUnfit func(master int, err error)

	// OtherList is called if a master shows another client whose masters or quorum do not fit those
	// of this client, so that both clients can hold the lock at once. err is a [Finding]. The call
	// comes at most once a minute for a lock, and for at most 16 locks. See
	// https://github.com/quorumlock/quorumlock/blob/main/docs/operate/changing-masters.md.
	OtherList func(name string, err error)

	// Stuck is called if a lock that will not end by itself keeps callers out, see
	// [WithStuckAfter]. err is a *[StuckError]. Without this callback, the client logs an error to
	// [slog.Default].
	//
	// The client first checks a lock when a caller has waited for it for 5 s, or when two refusals
	// are at least 5 s apart. It checks again at most once a minute, and calls Stuck each time that
	// the lock is stuck. If the masters do not show the age of a holder, the client counts that age
	// from its first check.
	Stuck func(name string, err error)

	// NodeAnswered is the former name of MasterAnswered. The client calls both. [LogTrace] sets
	// this one, for programs that wrap it.
	//
	// Deprecated: Use MasterAnswered.
	NodeAnswered func(op Op, name string, master int, took time.Duration, err error)
}

// LogTrace returns a [Trace] that writes to a logger, or to [slog.Default] if logger is nil. The
// levels are:
//
//	debug  a request and each master's reply, an extension, an attempt that found the lock held
//	info   a grant, a release
//	warn   an attempt or an extension that failed, a release with an error, a key that was deleted late, the error of a former leader
//	error  a lock that was lost or is stuck, a master that is unfit, a client with other masters
//
// Each record of a lock has the attribute name. Others are op, node (the master's index), took,
// token, until, held and err. The log contains no secrets, even if an error of a server or a proxy
// does.
func LogTrace(logger *slog.Logger) *Trace {
	if logger == nil {
		logger = slog.Default()
	}
	log := func(level slog.Level, message, name string, attrs ...slog.Attr) {
		logger.LogAttrs(context.Background(), level, message, append([]slog.Attr{slog.String("name", name)}, attrs...)...)
	}
	enabled := func(level slog.Level) bool { return logger.Enabled(context.Background(), level) }
	return &Trace{
		RoundStarted: func(op Op, name string) {
			if enabled(slog.LevelDebug) {
				log(slog.LevelDebug, "redlock: round started", name, slog.String("op", op.String()))
			}
		},
		NodeAnswered: func(op Op, name string, node int, took time.Duration, err error) {
			if enabled(slog.LevelDebug) {
				log(slog.LevelDebug, "redlock: node answered", name, slog.String("op", op.String()), slog.Int("node", node),
					slog.Duration("took", took), errAttr(err))
			}
		},
		LeadFailed: func(name string, err error) { log(slog.LevelWarn, "redlock: former leader failed", name, errAttr(err)) },
		Granted: func(name string, token Token, took time.Duration) {
			log(slog.LevelInfo, "redlock: granted", name, slog.Int64("token", token), slog.Duration("took", took))
		},
		Refused: func(name string, err error) {
			level := slog.LevelWarn
			if errors.Is(err, ErrHeld) || !errors.As(err, new(*QuorumError)) {
				level = slog.LevelDebug
			}
			if enabled(level) {
				log(level, "redlock: refused", name, errAttr(err))
			}
		},
		Extended: func(name string, until time.Time) {
			log(slog.LevelDebug, "redlock: extended", name, slog.Time("until", until))
		},
		ExtendFailed: func(name string, err error) {
			log(slog.LevelWarn, "redlock: not extended", name, errAttr(err))
		},
		Lost: func(name string, cause error) {
			log(slog.LevelError, "redlock: lost", name, errAttr(cause))
		},
		Released: func(name string, held time.Duration, err error) {
			level := slog.LevelInfo
			if err != nil {
				level = slog.LevelWarn
			}
			log(level, "redlock: released", name, slog.Duration("held", held), errAttr(err))
		},
		MasterUnfit: func(node int, err error) {
			logger.LogAttrs(context.Background(), slog.LevelError, "redlock: master unfit", slog.Int("node", node), errAttr(err))
		},
		OtherList: func(name string, err error) {
			log(slog.LevelError, "redlock: other list of masters", name, errAttr(err))
		},
		Stuck: func(name string, err error) {
			log(slog.LevelError, "redlock: stuck", name, errAttr(err))
		},
		CleanedUp: func(name string, node int) {
			log(slog.LevelWarn, "redlock: key deleted late", name, slog.Int("node", node))
		},
	}
}

// JoinTraces returns a [Trace] that calls the given traces in their order. It skips nil.
func JoinTraces(traces ...*Trace) *Trace {
	joined := new(Trace)
	for _, t := range traces {
		if t == nil {
			continue
		}
		joined = &Trace{
			Acquiring:      bothBegin(joined.Acquiring, t.Acquiring),
			RoundStarted:   both2(joined.RoundStarted, t.RoundStarted),
			MasterAnswered: both5(joined.MasterAnswered, t.MasterAnswered),
			NodeAnswered:   both5(joined.NodeAnswered, t.NodeAnswered),
			Granted:        both3(joined.Granted, t.Granted),
			Refused:        both2(joined.Refused, t.Refused),
			Extended:       both2(joined.Extended, t.Extended),
			ExtendFailed:   both2(joined.ExtendFailed, t.ExtendFailed),
			Lost:           both2(joined.Lost, t.Lost),
			Released:       both3(joined.Released, t.Released),
			CleanedUp:      both2(joined.CleanedUp, t.CleanedUp),
			LeadFailed:     both2(joined.LeadFailed, t.LeadFailed),
			OtherList:      both2(joined.OtherList, t.OtherList),
			Stuck:          both2(joined.Stuck, t.Stuck),
			MasterUnfit:    both2(joined.MasterUnfit, t.MasterUnfit),
		}
	}
	return joined
}

// A beginning is the type of the callback Acquiring.
type beginning = func(context.Context, string) func(Token, error)

// bothBegin returns a [Trace].Acquiring callback that calls f and g. The function that this
// callback returns calls the functions that f and g have returned.
func bothBegin(f, g beginning) beginning {
	if f == nil || g == nil {
		return either(f, g, f == nil)
	}
	return func(ctx context.Context, name string) func(Token, error) { return both2(f(ctx, name), g(ctx, name)) }
}

// both2 returns a callback that calls f and then g. Either may be nil, and the result is nil if
// both are. both3 and both5 do the same for more arguments.
func both2[A, B any](f, g func(A, B)) func(A, B) {
	if f == nil || g == nil {
		return either(f, g, f == nil)
	}
	return func(a A, b B) { f(a, b); g(a, b) }
}

func both3[A, B, C any](f, g func(A, B, C)) func(A, B, C) {
	if f == nil || g == nil {
		return either(f, g, f == nil)
	}
	return func(a A, b B, c C) { f(a, b, c); g(a, b, c) }
}

func both5[A, B, C, D, E any](f, g func(A, B, C, D, E)) func(A, B, C, D, E) {
	if f == nil || g == nil {
		return either(f, g, f == nil)
	}
	return func(a A, b B, c C, d D, e E) { f(a, b, c, d, e); g(a, b, c, d, e) }
}

// either returns g if second is true, and otherwise f.
func either[F any](f, g F, second bool) F {
	if second {
		return g
	}
	return f
}

// errAttr returns the attribute for an error, without secrets.
func errAttr(err error) slog.Attr {
	if err == nil {
		return slog.Attr{} // handlers skip an empty attribute
	}
	return slog.String("err", transport.Redact(err.Error()))
}
