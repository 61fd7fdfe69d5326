package redlock

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/quorumlock/quorumlock/internal/manual"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock/internal/lease"
)

// LogTrace returns a [Trace] that logs to logger, or to [slog.Default] if logger is nil. It uses
// the following levels:
//
//	debug  grants, extensions and releases; requests and replies; attempts that were canceled or
//	       found the lock held
//	info   successful runs of scheduled jobs
//	warn   failures to acquire, extend or release; keys deleted late; a former leader's error;
//	       masters that may evict locks and still vote; a master that is down; the end of an outage
//	error  lost or stuck locks, unfit masters, a quorum that is down, clients that use different masters
//
// An outage makes thousands of calls fail alike, so the trace warns of [ErrNoQuorum] at most once a
// minute for each of acquire, extend and release, and of a key deleted late at most once a minute per
// master. It logs the rest at debug level. Every lost lock is still logged as an error.
//
// Every record about a lock includes the name attribute. The other attributes are op, node (the
// master's index), addr (its address), took, token, until, held, due, err and help (a link to the manual).
// Secrets are never logged, even if they appear in an error from a server or proxy.
func LogTrace(logger *slog.Logger) *Trace {
	if logger == nil {
		logger = slog.Default()
	}
	log := func(level slog.Level, message, name string, attrs ...slog.Attr) {
		all := append([]slog.Attr{slog.String("name", name)}, attrs...)
		logger.LogAttrs(context.Background(), level, message, all...)
	}
	enabled := func(level slog.Level) bool { return logger.Enabled(context.Background(), level) }
	warnings := &warningLimiter{last: map[any]time.Time{}}
	failureLevel := func(op Op, err error) slog.Level {
		// When a lease expires in an outage, each extension still in flight fails with the lease's error.
		if _, ended := errors.AsType[*lease.Error](err); errors.Is(err, ErrNoQuorum) || ended && op == OpExtend {
			return warnings.level(op)
		}
		return slog.LevelWarn
	}
	return &Trace{
		RoundStarted: func(op Op, name string) {
			if enabled(slog.LevelDebug) {
				log(slog.LevelDebug, "redlock: round started", name, slog.String("op", op.String()))
			}
		},
		MasterAnswered: func(op Op, name string, master int, took time.Duration, err error) {
			if enabled(slog.LevelDebug) {
				log(slog.LevelDebug, "redlock: node answered", name,
					slog.String("op", op.String()), slog.Int("node", master),
					slog.Duration("took", took), errAttr(err))
			}
		},
		LeadFailed: func(name string, err error) {
			log(slog.LevelWarn, "redlock: former leader failed", name, errAttr(err))
		},
		Job: func(name string, due time.Time, took time.Duration, err error) { // the call logs a problem itself
			if err == nil {
				log(slog.LevelInfo, "redlock: a periodic job succeeded", name, slog.Time("due", due), slog.Duration("took", took))
				return
			}
			log(slog.LevelDebug, "redlock: periodic job", name, slog.Time("due", due), slog.Duration("took", took), errAttr(err))
		},
		Granted: func(name string, token Token, took time.Duration) {
			log(slog.LevelDebug, "redlock: granted", name, slog.Int64("token", token), slog.Duration("took", took))
		},
		Refused: func(name string, err error) {
			level := slog.LevelDebug
			interrupted := errors.As(err, new(unansweredError)) || !errors.As(err, new(*QuorumError))
			if !interrupted && !errors.Is(err, ErrHeld) {
				level = failureLevel(OpAcquire, err)
			}
			if enabled(level) {
				log(level, "redlock: refused", name, errAttr(err))
			}
		},
		Extended: func(name string, until time.Time) {
			log(slog.LevelDebug, "redlock: extended", name, slog.Time("until", until))
		},
		ExtendFailed: func(name string, err error) {
			log(failureLevel(OpExtend, err), "redlock: not extended", name, errAttr(err))
		},
		Lost: func(name string, cause error) {
			log(slog.LevelError, "redlock: lost", name, errAttr(cause))
		},
		Released: func(name string, held time.Duration, err error) {
			level := slog.LevelDebug
			if err != nil {
				level = failureLevel(OpRelease, err)
			}
			log(level, "redlock: released", name, slog.Duration("held", held), errAttr(err))
		},
		MasterUnfit: func(master int, err error) {
			logger.LogAttrs(context.Background(), slog.LevelError, "redlock: master unfit",
				slog.Int("node", master), errAttr(err))
		},
		MasterWarning: func(master int, err error) {
			help := manual.URL("docs/operate/masters.md#servers-that-already-exist")
			logger.LogAttrs(context.Background(), slog.LevelWarn, "redlock: master may lose locks",
				slog.Int("node", master), errAttr(err), slog.String("help", help))
		},
		Outage: func(master string, err error) {
			switch {
			case master != "" && err != nil:
				logger.Warn("redlock: master is down", "addr", master, errAttr(err))
			case master != "":
				logger.Warn("redlock: master is back", "addr", master)
			case err != nil:
				logger.Error("redlock: quorum is down", errAttr(err))
			default:
				logger.Warn("redlock: quorum is back")
			}
		},
		OtherList: func(name string, err error) {
			log(slog.LevelError, "redlock: other list of masters", name, errAttr(err))
		},
		Stuck: func(name string, err error) {
			log(slog.LevelError, "redlock: stuck", name, errAttr(err))
		},
		CleanedUp: func(name string, master int) {
			log(warnings.level(master), "redlock: key deleted late", name, slog.Int("node", master))
		},
	}
}

// A warningLimiter allows one warning a minute for each subject, which is a master's index or an [Op].
type warningLimiter struct {
	mu   sync.Mutex
	last map[any]time.Time
}

// level returns the level for the next record about a subject.
func (w *warningLimiter) level(subject any) slog.Level {
	w.mu.Lock()
	defer w.mu.Unlock()
	if time.Since(w.last[subject]) < time.Minute {
		return slog.LevelDebug
	}
	w.last[subject] = time.Now()
	return slog.LevelWarn
}

// errAttr returns a log attribute for err, with secrets redacted.
func errAttr(err error) slog.Attr {
	if err == nil {
		return slog.Attr{} // handlers skip an empty attribute
	}
	return slog.String("err", transport.Redact(err.Error()))
}
