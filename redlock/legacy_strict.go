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

// This file has strict mode, in which only a master with a marker votes.

// WithStrict gives a vote only to masters that have a marker, which is a key that `redlock init`
// writes. A master that loses all its data also loses its marker, and so cannot let a second client
// in. It counts again after an operator has run `redlock init`. All clients of the masters must use
// this option.
//
// The Redis user needs the right ~quorumlock:*, and for `redlock init --first` also ~*:fence +scan
// +mget. After you restore a master from a backup, delete its marker before clients reach it, and run
// `redlock init`. If a client has already seen the same marker on two masters, restart that client.
//
// Strict mode does not support slots, readers or package redlocktest. Give `redlock revoke` an --owner
// instead of a --token, because locks share their counters. `redlock list` needs --strict and the
// right +getrange. If another program stores a SHA-1 hash with an expiry, `redlock list` may show that
// key as a lock. `redlock status` cannot show how long a holder has had its lock.
//
// Deprecated: Use [WithRejoinDelay], which needs no operator. It covers restarts, but not FLUSHALL.
func WithStrict() Option {
	return Option{clientOnly: "WithStrict", set: func(s *settings) { s.strict = true }}
}

// MarkerKey is the key under which a master stores its marker; see [WithStrict].
//
// Deprecated: Use [WithRejoinDelay], which stores nothing.
const MarkerKey = transport.MarkerKey

// ErrUnmarked says that a master has no vote because it lacks a marker; see [WithStrict]. The call
// fails with ErrNoQuorum if too few masters are left.
//
// Deprecated: Use [WithRejoinDelay] and [RejoinError].
var ErrUnmarked = transport.ErrUnmarked

// Initialization has the settings of [Client.Initialize].
//
// Deprecated: Use [WithRejoinDelay], which needs no initialization.
type Initialization struct {
	// LongestTTL is the longest lease of any client of these masters. Initialize waits for this long.
	LongestTTL time.Duration

	// First allows an initialization although no majority of the masters has a marker, as with new
	// masters. All masters must then answer. If all masters have lost earlier tokens, new tokens
	// are larger than those only if the masters' clocks are right.
	First bool

	// Tell receives lines about the progress. It may be nil.
	Tell func(line string)
}

// Initialize gives a marker to each master without one, see [WithStrict]. Later tokens are above
// all earlier ones. It is for operators, who first find out why a master has lost its data. Make
// the client with [New], because [Connect] needs a quorum of markers.
//
// The error matches ErrInvalid, ctx's error, or ErrNoQuorum if a master is left without a marker.
// The call can be repeated.
//
// Deprecated: Use [WithRejoinDelay], which needs no initialization.
func (c *Client) Initialize(ctx context.Context, how Initialization) error {
	switch {
	case ctx == nil:
		return invalid("the context is nil")
	case !c.settings.strict || c.servers == nil:
		return invalid("Initialize needs a client of Redis servers with WithStrict")
	case how.LongestTTL < MinTTL || how.LongestTTL > MaxTTL:
		return invalid("the longest TTL %v is not within %v and %v", how.LongestTTL, MinTTL, MaxTTL)
	case c.core.closed():
		return errClosed
	case how.Tell == nil:
		how.Tell = func(string) {}
	}
	return initializer{c, redisServers(c)}.initialize(ctx, how)
}

var errCopiedMarker = errors.New("has the marker of another master: it is the same server, or has a copy of its data")

// markers remembers which master has shown each marker. If two masters show the same marker, either
// may be a copy of the other, so neither counts from then on.
type markers struct {
	// mu guards shownBy.
	mu checked.Mutex

	// shownBy maps a marker to the index of its master, or to -1 once a second master has shown it.
	shownBy map[transport.Marker]int
}

// check returns an error if another master has shown the marker too.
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

	// largest is the largest token that the master has counted.
	largest Token

	// err is nil if the marker is complete, ErrUnmarked if it is not, or else the master's failure.
	err error
}

// initialize begins a marker on each master without one, waits for the longest TTL, and then
// completes the markers. No lock gets a second holder, because every lease that a master has lost
// ends during the wait. Tokens stay in order, because the new markers start from the largest token
// of a majority of marked masters. That majority includes a master of each earlier quorum, and its
// counters never expire.
func (c initializer) initialize(ctx context.Context, how Initialization) error {
	n := len(c.servers)
	begun := c.mark(ctx, func(int) []any { return []any{"begin", fmt.Sprintf("%x", rand.Text())} })
	// Only the masters whose markers began before the wait get an ID here, and can be completed.
	ids := make([]string, n)
	var names []string
	for i, m := range begun {
		if m.err == ErrUnmarked {
			ids[i], names = m.id, append(names, c.servers[i].Name())
		}
	}
	if len(names) == 0 {
		return c.requireMarkers(ctx, begun, n)
	}
	if _, err := c.floor(ctx, begun, how.First); err != nil {
		return err
	}
	how.Tell(fmt.Sprintf("no marker on %s; waiting for %v, until all locks that were lost there have ended", strings.Join(names, ", "), how.LongestTTL))
	c.core.sleep(ctx, how.LongestTTL)
	if ctx.Err() != nil {
		return contextError(ctx, opMark, MarkerKey)
	}
	if c.core.closed() {
		return errClosed
	}
	floor, err := c.floor(ctx, c.mark(ctx, func(int) []any { return []any{"read"} }), how.First)
	if err != nil {
		return err
	}
	for i, server := range c.servers {
		if !how.First || ids[i] == "" {
			continue
		}
		largest, err := largestCounter(ctx, c.bounded(server))
		if ctx.Err() != nil {
			return contextError(ctx, opMark, MarkerKey)
		} else if err != nil {
			return fmt.Errorf("redlock: read all counters: %w: %w", ErrNoQuorum, &MasterError{server.Name(), transport.RedactError(err)})
		}
		floor = max(floor, largest)
	}
	return c.requireMarkers(ctx, c.mark(ctx, func(i int) []any { return []any{"finish", ids[i], floor} }), n)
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

// bounded returns a go-redis client whose commands end even if the master stalls.
func (c initializer) bounded(server *transport.Redis) redis.UniversalClient {
	if single, ok := transport.Unwrap(server.Client()).(*redis.Client); ok {
		return transport.WithTimeout(single, c.markTimeout())
	}
	return server.Client()
}

// mark runs strict.lua on all masters, with the arguments that args returns for each, and returns
// their replies.
func (c initializer) mark(ctx context.Context, args func(master int) []any) []markerReply {
	ctx, cancel := context.WithTimeout(ctx, c.markTimeout())
	defer cancel()
	all := slices.Repeat([]markerReply{{err: transport.TooLate(c.markTimeout())}}, len(c.servers))
	for i, cmd := range quorum.Ask(ctx, len(all), func(i int, answer func(*redis.Cmd)) {
		go func() { answer(c.bounded(c.servers[i]).Eval(ctx, markerScript, []string{MarkerKey}, args(i)...)) }()
	}) {
		m := &all[i]
		if reply, err := cmd.StringSlice(); err != nil {
			m.err = transport.RedactError(err)
		} else if len(reply) != 2 {
			m.err = fmt.Errorf("sent %d values instead of a marker", len(reply))
		} else if reply[1] == "0" {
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

// floor returns the largest token that the masters with a marker have counted, from which the new
// markers start. It returns an error if too few masters have shown a marker, because another master
// may then have a larger token.
func (c initializer) floor(ctx context.Context, all []markerReply, first bool) (floor Token, err error) {
	need := quorum.Majority(len(all))
	if first {
		need = 0
	}
	for _, m := range all {
		floor = max(floor, m.largest)
		if first && m.err != nil && m.err != ErrUnmarked {
			need = len(all)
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

// largestCounter returns the largest of all counters on a master, including those that clients have
// written outside strict mode.
func largestCounter(ctx context.Context, client redis.UniversalClient) (largest Token, err error) {
	for scan := keyspace.CountersOfAnyType(client); ; {
		var keys []string
		var values []any
		if keys, err = scan.Next(ctx); len(keys) > 0 {
			values, err = client.MGet(ctx, keys...).Result()
		}
		for _, value := range values {
			if counter, err := strconv.ParseUint(fmt.Sprint(value), 10, 53); err == nil {
				largest = max(largest, Token(counter))
			}
		}
		if err != nil || scan.Done() {
			return largest, err
		}
	}
}

// An initializer writes the markers of a client's masters.
type initializer struct {
	*Client
	servers []*transport.Redis
}
