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

// checkConfig checks the arguments of a check, and returns what the masters must suit.
func (c *Client) checkConfig(ctx context.Context, names []string) (*diagnosis.Config, error) {
	if c.servers == nil {
		return nil, invalid("these masters are not Redis servers")
	}
	if ctx == nil {
		return nil, invalid("the context is nil")
	}
	s := c.settings
	config := &diagnosis.Config{Quorum: s.need, TTL: s.keyLife, Timeout: s.checkTimeout(), Strict: s.strict}
	for _, name := range names {
		if err := s.checkName(name); err != nil {
			return nil, err
		}
		config.Keys = append(config.Keys, name, s.counterKey(name), transport.WaitersKey(name))
		config.Keys = append(config.Keys, s.moreKeys(name)...)
	}
	if s.rejoinDelay > 0 {
		config.Rejoining = func(uptime time.Duration) error {
			if left := vote.RejoinsIn(s.rejoinDelay, uptime); left > 0 {
				return &RejoinError{Left: left}
			}
			return nil
		}
	}
	return config, nil
}

// checkTimeout returns the master timeout if the user has chosen one.
func (s *settings) checkTimeout() diagnosis.MasterTimeout {
	if s.timeout == derived {
		return 0
	}
	return diagnosis.MasterTimeout(s.masterTimeout)
}

// learnTime notes the clock of a master, so that even the first proposal does not depend on the wall clock.
func (c *Client) learnTime(master int, m MasterHealth) {
	if m.Reachable {
		c.core.masters.SetTime(master, time.Now().Add(m.ClockOffset-m.RoundTrip/2))
	}
}

// verdict returns an error if ctx has ended, more masters are unfit than spare, or too few are available.
func verdict(ctx context.Context, h Health, need, spare int) error {
	if ctx.Err() != nil {
		return fmt.Errorf("redlock: check: %w", ctx.Err())
	}
	e := &QuorumError{Op: "check", Need: need, kind: ErrNoQuorum}
	for _, m := range h.Masters {
		for _, err := range m.Errors {
			e.Errors = multierror.Append(e.Errors, &MasterError{Node: m.Node, Err: err})
		}
		if slices.ContainsFunc(m.Findings, func(f Finding) bool { return f.Code.FaultsList() }) {
			spare = 0
		}
		switch {
		case slices.ContainsFunc(m.Findings, isUnfit):
			e.Lost++
		case len(m.Errors) > 0:
			e.Unknown++
		default:
			e.Won++
		}
	}
	switch {
	case e.Lost > spare:
		e.kind = ErrUnfit
	case e.Won >= need:
		return nil
	default:
		e.Lost, e.Unknown = 0, e.Unknown+e.Lost // an unfit master that is spare counts like one that is down
	}
	return e
}

func isUnfit(f Finding) bool { return f.Code.Severity() == Unfit }

// onlyRejoining reports whether Check failed only because the votes of restarted masters do not count yet, see [WithRejoinDelay].
func onlyRejoining(err error) bool {
	var e *QuorumError
	return errors.As(err, &e) && e.kind == ErrNoQuorum && e.rejoinsIn() > 0
}
