package redlock

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/go-multierror"

	"github.com/quorumlock/quorumlock/internal/keyspace"
	"github.com/quorumlock/quorumlock/internal/transport"
)

// A sight is what the masters know about a job at the start of a turn.
type sight struct {
	current, previous markState

	// last is the job's record. It is zero if there is none, or if too few masters have answered.
	last keyspace.Run
}

// A markState is the most that any master knows about a period.
type markState int

const (
	markMissing    markState = iota
	markUnfinished           // the key may be a failed attempt's, and about to expire
	markSkipped              // the period is taken for good, without a run
	markReleased             // the period is taken for good
)

func markStateOf(reply transport.Reply) markState {
	switch {
	case keyspace.IsSkipped(reply.Holder):
		return markSkipped
	case keyspace.IsKept(reply.Holder):
		return markReleased
	case reply.Holder == "" || transport.IsReservation(reply.Holder):
		return markMissing
	}
	return markUnfinished
}

// look reads the job's record, and the marks of p and of the period before it. It fails only if it cannot
// find out about that earlier period. Otherwise the attempt to take the mark decides, which needs a quorum
// anyway.
func (s *schedule) look(ctx context.Context, p period, previous time.Time) (seen sight, err error) {
	read := func(key string) transport.Request { return transport.ValueRequest(key, key) }
	requests := []transport.Request{read(keyspace.RecordKey(s.name)), read(keyspace.MarkName(s.name, p.due))}
	if s.settled.Equal(previous) {
		seen.previous = markReleased
	} else {
		requests = append(requests, read(keyspace.MarkName(s.name, previous)))
	}

	// The first try may be too short to open a connection.
	for _, limit := range []time.Duration{s.stallLimit(p), s.settings.masterTimeout} {
		var records []string
		var failures []error
		for master, replies := range s.ask(ctx, limit, requests...) {
			record, current, earlier := replies[0], replies[1], replies[len(replies)-1]
			seen.current = max(seen.current, markStateOf(current))
			// A master vouches for the previous period only if it has also answered about this one.
			if err := cmp.Or(current.Err, earlier.Err); err != nil {
				failures = append(failures, &MasterError{Node: s.client.core.Masters.Name(master), Err: err})
				continue
			}
			seen.previous = max(seen.previous, markStateOf(earlier))
			if record.Err == nil {
				records = append(records, record.Holder)
			}
		}
		answered := s.client.core.Masters.Len() - len(failures)
		if answered >= s.settings.need {
			if seen.last = keyspace.LastRun(records); seen.last.Due.Equal(previous) {
				seen.previous = markReleased
			}
			return seen, nil
		}
		err = &QuorumError{
			Op: "status", Name: s.name, Need: s.settings.need, Won: answered, Unknown: len(failures),
			Errors: &multierror.Error{Errors: failures}, kind: ErrNoQuorum,
		}
	}
	if seen.previous != markMissing || seen.current >= markSkipped {
		return seen, nil
	}
	return seen, s.withKeyAdvice(err)
}

// withKeyAdvice names the job's other keys if err says that the Redis user may not use them.
func (s *schedule) withKeyAdvice(err error) error {
	if !transport.DeniesKey(err) {
		return err
	}
	return fmt.Errorf("%w; the user of a job also needs the keys %s@* and {%[2]s@*", err, s.name)
}

// stallLimit returns how long a turn waits for the masters beyond its quorum, so that a stalled master
// costs a short period only a tenth of its time.
func (s *schedule) stallLimit(p period) time.Duration {
	return min(s.settings.masterTimeout, max(p.length()/10, 2*s.client.core.RoundTrip()))
}

// ask sends the requests to every master, and returns each master's replies in the same order. It waits for
// all of them, but no longer than limit.
func (s *schedule) ask(ctx context.Context, limit time.Duration, requests ...transport.Request) [][]transport.Reply {
	masters, each := s.client.core.Masters, len(requests)
	requests = slices.Clone(requests) // the transport may still use those of an earlier call
	for i := range requests {
		requests[i].Timeout = s.settings.masterTimeout
	}
	replies := masters.Gather(ctx, limit, masters.Len()*each, func(i int, to transport.Receiver) {
		masters.SendTo(i/each, &requests[i%each], to)
	})
	return slices.Collect(slices.Chunk(replies, each))
}
