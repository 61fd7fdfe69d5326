package redlock

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// LogTrace returns a [Trace] that writes to a logger, or to [slog.Default] if logger is nil. The levels are:
//
//	debug  a request and each master's reply, an extension, an attempt that found the lock held
//	info   a grant, a release
//	warn   an attempt or an extension that failed, a release with an error, a key that was deleted late, the error of a former leader
//	error  a lock that was lost or is stuck, a master that is unfit, a client with other masters
//
// Each record of a lock has the attribute name. Others are op, node (the master's index), took, token, until, held and err. The log contains no
// secrets, even if an error of a server or a proxy does.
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

type beginning = func(context.Context, string) func(Token, error)

func bothBegin(f, g beginning) beginning {
	if f == nil || g == nil {
		return either(f, g, f == nil)
	}
	return func(ctx context.Context, name string) func(Token, error) { return both2(f(ctx, name), g(ctx, name)) }
}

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
