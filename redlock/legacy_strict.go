package redlock

import (
	"context"
	"crypto/rand"
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unique"

	"github.com/hashicorp/go-multierror"
	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/keyspace"
	"github.com/quorumlock/quorumlock/quorum"
	"github.com/quorumlock/quorumlock/redlock/diagnosis"
	"github.com/quorumlock/quorumlock/redlock/internal/checked"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// This file implements strict mode, in which only masters with a marker may vote.

// WithStrict restricts voting to masters that have a marker, a key written by `redlock init`. A
// master that loses all its data loses its marker too, so it cannot grant the lock to a second
// client. It regains its vote when an operator runs `redlock init`. All clients of the masters must
// use this option.
//
// The Redis user needs the ACL permission ~quorumlock:*, plus ~*:fence +scan +mget for `redlock
// init --first`. After restoring a master from a backup, delete its marker before clients can reach
// it, then run `redlock init`. Restart any client that has already seen the same marker on two
// masters.
//
// Strict mode does not support slots, readers or package redlocktest. Because locks share counters,
// pass --owner rather than --token to `redlock revoke`. `redlock list` requires --strict and the
// +getrange permission, and may mistake another program's key for a lock if it holds a SHA-1 hash
// and has an expiry. `redlock status` cannot show how long a lock has been held.
//
// Deprecated: Use [WithRejoinDelay], which needs no operator. It covers restarts, but not FLUSHALL.
func WithStrict() Option {
	return Option{clientOnly: "WithStrict", set: func(s *settings) { s.strict = true }}
}

// MarkerKey is the key under which a master stores its marker; see [WithStrict].
//
// Deprecated: Use [WithRejoinDelay], which stores nothing.
const MarkerKey = transport.MarkerKey

// ErrUnmarked indicates that a master cannot vote because it lacks a marker; see [WithStrict]. The
// call fails with [ErrNoQuorum] if too few masters remain.
//
// Deprecated: Use [WithRejoinDelay] and [RejoinError].
var ErrUnmarked = transport.ErrUnmarked

// Initialization configures [Client.Initialize].
//
// Deprecated: Use [WithRejoinDelay], which needs no initialization.
type Initialization struct {
	// LongestTTL is the longest lease used by any client of these masters. Initialize waits this
	// long.
	LongestTTL time.Duration

	// First allows initialization even if fewer than a majority of the masters have a marker, as is
	// the case with new masters. All masters must then reply. If every master has lost its earlier
	// tokens, new tokens exceed them only if the masters' clocks are correct.
	First bool

	// Tell, if non-nil, is called with progress messages.
	Tell func(line string)
}

// Initialize writes a marker to each master that lacks one (see [WithStrict]), such that subsequent
// tokens exceed all earlier ones. It is intended for operators, who should first find out why the
// master lost its data. Create the client with [New], because [Connect] requires a quorum of
// markers.
//
// The error matches [ErrInvalid], ctx's error, or [ErrNoQuorum] if any master is left without a
// marker. It is safe to call Initialize again.
//
// Deprecated: Use [WithRejoinDelay], which needs no initialization.
func (c *Client) Initialize(ctx context.Context, config Initialization) error {
	switch {
	case ctx == nil:
		return invalid("the context is nil")
	case !c.settings.strict || c.servers == nil:
		return invalid("Initialize requires a client that uses Redis servers and WithStrict")
	case config.LongestTTL < MinTTL || config.LongestTTL > MaxTTL:
		return invalid("the longest TTL %v must be between %v and %v", config.LongestTTL, MinTTL, MaxTTL)
	case c.core.closed():
		return errClosed
	case config.Tell == nil:
		config.Tell = func(string) {}
	}
	return initializer{c, redisServers(c)}.initialize(ctx, config)
}

var errCopiedMarker = errors.New("has another master's marker: it is the same server, or has a copy of its data")

// markers records which master reported each marker. If two masters report the same one, either
// could be a copy of the other, so both lose their vote.
type markers struct {
	// mu guards shownBy.
	mu checked.Mutex

	// shownBy maps a marker to its master's index, or to -1 once a second master has reported it.
	shownBy map[transport.Marker]int
}

// check records that a master reported marker, and returns an error if another master has reported
// it too.
func (m *markers) check(master int, marker transport.Marker) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.shownBy == nil {
		m.shownBy = map[transport.Marker]int{}
	}
	if first, known := m.shownBy[marker]; known && first != master {
		m.shownBy[marker] = -1
		return errCopiedMarker
	}
	m.shownBy[marker] = master
	return nil
}

//go:embed strict.lua
var markerScript string

const opMark = "mark"

// A markerReply is one master's reply to strict.lua.
type markerReply struct {
	// id identifies the master's marker, which may still be incomplete.
	id string

	// largest is the highest token that the master has recorded.
	largest Token

	// err is nil for a complete marker, ErrUnmarked for an incomplete one, or the master's error.
	err error
}

// initialize writes an incomplete marker to each master that lacks one, waits for the longest TTL,
// and then completes the markers. Mutual exclusion is preserved because any lease that a master
// lost expires during the wait. Token order is preserved because the new markers start from the
// highest token on the marked masters, which must form a majority. That majority intersects every
// earlier quorum, and its counters never expire. With Initialization.First, no such majority is
// required. Instead, every master must reply, and the counters on the unmarked masters are
// included.
func (c initializer) initialize(ctx context.Context, config Initialization) error {
	n := len(c.servers)
	begun := c.mark(ctx, func(int) []any { return []any{"begin", fmt.Sprintf("%x", rand.Text())} })
	// Record the IDs now, so that only markers written before the wait can be completed.
	ids := make([]string, n)
	var names []string
	for i, m := range begun {
		if m.err == ErrUnmarked {
			ids[i] = m.id
			names = append(names, c.servers[i].Name())
		}
	}
	if len(names) == 0 {
		return c.requireMarkers(ctx, begun, n)
	}
	if _, err := c.floor(ctx, begun, config.First); err != nil {
		return err
	}
	config.Tell(fmt.Sprintf("no marker on %s; waiting %v for any locks lost there to expire",
		strings.Join(names, ", "), config.LongestTTL))
	c.core.sleep(ctx, config.LongestTTL)
	if ctx.Err() != nil {
		return contextError(ctx, opMark, MarkerKey)
	}
	if c.core.closed() {
		return errClosed
	}
	floor, err := c.floor(ctx, c.mark(ctx, func(int) []any { return []any{"read"} }), config.First)
	if err != nil {
		return err
	}
	for i, server := range c.servers {
		if !config.First || ids[i] == "" {
			continue
		}
		largest, err := largestCounter(ctx, c.bounded(server))
		if ctx.Err() != nil {
			return contextError(ctx, opMark, MarkerKey)
		} else if err != nil {
			failure := &MasterError{Node: server.Name(), Err: transport.RedactError(err)}
			return fmt.Errorf("redlock: read all counters: %w: %w", ErrNoQuorum, failure)
		}
		floor = max(floor, largest)
	}
	finished := c.mark(ctx, func(i int) []any { return []any{"finish", ids[i], floor} })
	return c.requireMarkers(ctx, finished, n)
}

// markTimeout returns how long a master may take to answer strict.lua, including the time to
// connect.
func (c initializer) markTimeout() time.Duration {
	var dial time.Duration
	for _, server := range c.servers {
		dial = max(dial, diagnosis.DialTimeout(server.Client()))
	}
	return max(dial+max(c.settings.masterTimeout, time.Second), 2*time.Second)
}

// bounded returns a go-redis client whose commands time out if the master stalls.
func (c initializer) bounded(server *transport.Redis) redis.UniversalClient {
	if single, ok := transport.Unwrap(server.Client()).(*redis.Client); ok {
		return transport.WithTimeout(single, c.markTimeout())
	}
	return server.Client()
}

// mark runs strict.lua on every master, with arguments from args, and returns the replies.
func (c initializer) mark(ctx context.Context, args func(master int) []any) []markerReply {
	ctx, cancel := context.WithTimeout(ctx, c.markTimeout())
	defer cancel()
	all := slices.Repeat([]markerReply{{err: transport.TooLate(c.markTimeout())}}, len(c.servers))
	runScript := func(i int, answer func(*redis.Cmd)) {
		go func() {
			server := c.bounded(c.servers[i])
			answer(server.Eval(ctx, markerScript, []string{MarkerKey}, args(i)...))
		}()
	}
	for i, cmd := range quorum.Ask(ctx, len(all), runScript) {
		m := &all[i]
		if reply, err := cmd.StringSlice(); err != nil {
			m.err = transport.RedactError(err)
		} else if len(reply) != 2 {
			m.err = fmt.Errorf("sent %d values instead of a marker", len(reply))
		} else if reply[1] == "0" { // the highest token is 0 until the marker is complete
			m.id, m.err = reply[0], ErrUnmarked
		} else {
			m.id = reply[0]
			m.largest, m.err = strconv.ParseInt(reply[1], 10, 64)
		}
	}
	for range 2 { // the second pass finds the first of two masters with the same marker
		for i, m := range all {
			if m.id != "" && c.core.markers.check(i, unique.Make(m.id)) != nil {
				all[i].err = errCopiedMarker
			}
		}
	}
	return all
}

// floor returns the starting point for new markers: the highest token on any marked master. It
// returns an error if too few masters reported a marker, because another could hold a higher token.
// If first is set, no marker is required, but every master must have replied.
func (c initializer) floor(ctx context.Context, all []markerReply, first bool) (floor Token, err error) {
	need := quorum.Majority(len(all))
	if first {
		need = 0
	}
	for _, m := range all {
		floor = max(floor, m.largest)
		if first && m.err != nil && m.err != ErrUnmarked {
			need = len(all) // cannot be met, so the call fails with this error
		}
	}
	return floor, c.requireMarkers(ctx, all, need)
}

// requireMarkers returns an error if fewer than need masters have a complete marker.
func (c initializer) requireMarkers(ctx context.Context, all []markerReply, need int) error {
	e := &QuorumError{Op: opMark, Name: MarkerKey, Need: need, kind: ErrNoQuorum}
	for i, m := range all {
		if m.err != nil {
			e.Unknown++
			e.Errors = multierror.Append(e.Errors, &MasterError{c.servers[i].Name(), m.err})
		}
	}
	if e.Won = len(all) - e.Unknown; e.Won >= need {
		return nil
	} else if ctx.Err() != nil {
		return contextError(ctx, opMark, MarkerKey)
	}
	return e
}

// largestCounter returns the highest counter on a master, including counters written outside strict
// mode.
func largestCounter(ctx context.Context, client redis.UniversalClient) (largest Token, err error) {
	for scan := keyspace.CountersOfAnyType(client); ; {
		var keys []string
		var values []any
		if keys, err = scan.Next(ctx); len(keys) > 0 {
			values, err = client.MGet(ctx, keys...).Result()
		}
		for _, value := range values {
			// A valid counter is below 2^53, the limit for exact integers in Lua.
			if counter, err := strconv.ParseUint(fmt.Sprint(value), 10, 53); err == nil {
				largest = max(largest, Token(counter))
			}
		}
		if err != nil || scan.Done() {
			return largest, err
		}
	}
}

// An initializer writes markers to a client's masters.
type initializer struct {
	*Client
	servers []*transport.Redis
}
