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

	// runner is the caller that has the current period's mark, if that caller has retries.
	runner string

	// last is the job's record, or zero if there is none. hasRecord is false if the masters refuse to show it, and
	// isOnQuorum is true if a quorum has it.
	last                  keyspace.Run
	hasRecord, isOnQuorum bool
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

// punctual is how soon after a period's beginning a caller must have asked for the job's lock to count as one
// of the first. A caller that has lost the race asks again only after a longer pause.
const punctual = 100 * time.Millisecond

// glance is a quick look for the usual winner of p, which has settled the previous period and is punctual. A mark
// would be too new to have been lost, so it reads only the record, and waits for no slow master. It reports whether
// it has found that nothing is left to do but to take the mark.
func (s *schedule) glance(ctx context.Context, l *Lock, p period) (seen sight, ok bool) {
	if !s.settled.Equal(s.before(p.due)) || s.mastersTime(l.grant.claim.start).Sub(p.due) >= punctual {
		return seen, false
	}
	var records []string
	for _, replies := range s.ask(ctx, s.stallLimit(p), s.settings.need, readKey(keyspace.RecordKey(s.name))) {
		if replies[0].Err == nil {
			records = append(records, replies[0].Holder)
		}
	}
	s.noteRecords(&seen, records)
	isClosed := seen.last.Result != keyspace.Running && seen.last.RetryAt.IsZero()
	return seen, seen.hasRecord && isClosed && !p.due.Before(s.dueAfter(seen.last, p))
}

func readKey(key string) transport.Request { return transport.ValueRequest(key, key) }

// look reads the job's record, and the marks of p and of the period before it. It fails unless a quorum answers.
func (s *schedule) look(ctx context.Context, p period) (seen sight, err error) {
	requests := []transport.Request{readKey(keyspace.RecordKey(s.name)), readKey(keyspace.MarkName(s.name, p.due))}
	if previous := s.before(p.due); s.settled.Equal(previous) {
		seen.previous = markReleased
	} else {
		requests = append(requests, readKey(keyspace.MarkName(s.name, previous)))
	}
	masters, need := s.client.core.Masters.Len(), s.settings.need

	// The first try may be too short to open a connection.
	for _, limit := range []time.Duration{s.stallLimit(p), s.settings.masterTimeout} {
		var records []string
		var failures []error
		for master, replies := range s.ask(ctx, limit, masters, requests...) {
			record, current, earlier := replies[0], replies[1], replies[len(replies)-1]
			seen.current = max(seen.current, markStateOf(current))
			seen.runner = cmp.Or(seen.runner, keyspace.RunnerWithRetries(current.Holder))
			// A master vouches for the previous period only if it has also answered about this one.
			err := cmp.Or(current.Err, earlier.Err)
			// A job whose user may not read the record still runs. But a passing error must not cost it its retries.
			if isRefused := transport.DeniesKey(record.Err) || transport.IsAnswer(record.Err) && s.settings.jobRetries == 0; !isRefused {
				err = cmp.Or(err, record.Err)
			}
			if err != nil {
				failures = append(failures, &MasterError{Node: s.client.core.Masters.Name(master), Err: err})
				continue
			}
			seen.previous = max(seen.previous, markStateOf(earlier))
			if record.Err == nil {
				records = append(records, record.Holder)
			}
		}
		answered := masters - len(failures)
		if answered >= need {
			s.noteRecords(&seen, records)
			return seen, nil
		}
		err = &QuorumError{
			Op: "status", Name: s.name, Need: need, Won: answered, Unknown: len(failures),
			Errors: &multierror.Error{Errors: failures}, kind: ErrNoQuorum,
		}
	}
	return seen, s.withKeyAdvice(err)
}

// noteRecords sets the fields of seen that describe the record, from the values that the masters have shown.
func (s *schedule) noteRecords(seen *sight, values []string) {
	seen.last, seen.hasRecord = s.recall(keyspace.LastRun(values)), len(values) >= s.settings.need
	if seen.last.Retries > 0 {
		isOlder := func(value string) bool { return keyspace.ParseRun(value).Compare(seen.last) < 0 }
		seen.isOnQuorum = len(slices.DeleteFunc(values, isOlder)) >= s.settings.need
	}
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
// all of them, but no longer than limit, or than until the awaited number of masters have replied without an error.
func (s *schedule) ask(ctx context.Context, limit time.Duration, awaited int, requests ...transport.Request) [][]transport.Reply {
	masters, each := s.client.core.Masters, len(requests)
	requests = slices.Clone(requests) // the transport may still use those of an earlier call
	for i := range requests {
		requests[i].Timeout = s.settings.masterTimeout
	}
	send := func(i int, to transport.Receiver) { masters.SendTo(i/each, &requests[i%each], to) }
	replies := masters.GatherUntil(ctx, limit, masters.Len()*each, send, func(replies []transport.Reply) bool {
		complete := 0
		for own := range slices.Chunk(replies, each) {
			if !slices.ContainsFunc(own, func(r transport.Reply) bool { return r.Err != nil }) {
				complete++
			}
		}
		return complete >= awaited
	})
	return slices.Collect(slices.Chunk(replies, each))
}
