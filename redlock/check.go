package redlock

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/go-multierror"

	"github.com/quorumlock/quorumlock/redlock/diagnosis"
	"github.com/quorumlock/quorumlock/redlock/internal/vote"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// check examines the masters, and judges whether a client with these settings can use them.
func check(ctx context.Context, servers []*transport.Redis, s *settings, names []string) (Health, error) {
	if ctx == nil {
		return Health{}, invalid("the context is nil")
	}
	config := &diagnosis.Config{Quorum: s.need, TTL: s.ttl, Strict: s.strict}
	for _, name := range names {
		if err := s.checkName(name); err != nil {
			return Health{}, err
		}
		config.Keys = append(config.Keys, name, s.counterKey(name), transport.WaitersKey(name))
		config.Keys = append(config.Keys, s.kind.moreKeys(name)...)
	}
	if s.rejoinDelay > 0 {
		config.Rejoining = func(uptime time.Duration) error {
			if left := vote.RejoinsIn(s.rejoinDelay, uptime); left > 0 {
				return &RejoinError{Left: left}
			}
			return nil
		}
	}
	health := diagnosis.Examine(ctx, servers, config)
	if ctx.Err() != nil {
		return health, fmt.Errorf("redlock: check: %w", ctx.Err())
	}
	return health, verdict(health, s.need)
}

// verdict returns an error if a master is unfit or too few masters are available.
func verdict(h Health, need int) error {
	e := &QuorumError{Op: "check", Need: need, kind: ErrNoQuorum}
	for _, m := range h.Masters {
		for _, err := range m.Errors {
			e.Errors = multierror.Append(e.Errors, &MasterError{Node: m.Node, Err: err})
		}
		switch {
		case slices.ContainsFunc(m.Findings, func(f Finding) bool { return f.Code.Severity() == Unfit }):
			e.Lost++
		case len(m.Errors) > 0:
			e.Unknown++
		default:
			e.Won++
		}
	}
	if e.Lost > 0 {
		e.kind = ErrUnfit
	} else if e.Won >= need {
		return nil
	}
	return e
}

// onlyRejoining reports whether Check failed only because the votes of restarted masters do not count yet, see [WithRejoinDelay].
func onlyRejoining(err error) bool {
	var e *QuorumError
	return errors.As(err, &e) && e.kind == ErrNoQuorum && e.rejoinsIn() > 0
}
