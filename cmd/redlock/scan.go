package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// pageSize is the number of keys for one round trip.
const pageSize = 1000

// lockValue matches the start of the values that clients and masters give to the key of a lock. That start has at most 41 bytes.
var lockValue = regexp.MustCompile(`^([0-9a-f]{40}( |$)|` + transport.ReservedPrefix + `\d{16}|` + transport.SharedHolder + `\n\d+ )`)

// vagueValue matches the values of version 0.1, which look like any SHA-1. Only a counter shows that such a key is a lock.
var vagueValue = regexp.MustCompile(`^[0-9a-f]{40}$`)

// A masterScan is the search for locks on one master.
type masterScan struct {
	Master   string `json:"node"`
	Complete bool   `json:"complete"`
	Error    string `json:"error,omitempty"`

	names  []string
	denied bool // this user may not read some keys
	shared bool // it has counters of strict mode

	byCounters bool // this user may not run GETRANGE
}

// scan searches one master until it has more names than the limit, or ctx ends. It rests after each page for as long as the page took.
func (l *lister) scan(ctx context.Context, client redis.UniversalClient) masterScan {
	s := masterScan{Master: addressOf(client)}
	for cursor := uint64(0); !s.Complete && len(s.names) <= l.limit; {
		start := time.Now()
		var err error
		if cursor, err = l.scanPage(ctx, client, cursor, &s); err != nil {
			rights := "+scan +get"
			if l.masters.strict {
				rights += " +getrange"
			}
			s.Error = describeAnswer(err, rights, answerTimeout(client))
			break
		}
		if s.Complete = cursor == 0; !s.Complete && clock.System().Sleep(ctx, time.Since(start)) != nil {
			break
		}
	}
	return s
}

// scanPage reads the first bytes of every string, because a key without an expiry outlives its counter. A user who may not do that finds
// locks by their counters.
func (l *lister) scanPage(ctx context.Context, client redis.UniversalClient, cursor uint64, s *masterScan) (next uint64, err error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), answerTimeout(client)) // the end of the search is not an error of the master
	defer cancel()
	keys, next, err := client.ScanType(ctx, cursor, "*", pageSize, "string").Result()
	if err != nil {
		return 0, err
	}
	s.shared = s.shared || !l.masters.strict && slices.ContainsFunc(keys, sharedCounter.MatchString)
	var counted, others []string
	for _, key := range keys {
		if strings.HasSuffix(key, transport.CounterSuffix) {
			counted = append(counted, countedBy(key)...)
		} else {
			others = append(others, key)
		}
	}
	if l.masters.strict {
		return next, l.find(ctx, client, others, s, lockValue.MatchString)
	}
	if !s.byCounters {
		err = l.find(ctx, client, others, s, func(start string) bool { return lockValue.MatchString(start) && !vagueValue.MatchString(start) })
		if s.byCounters = deniesRange(err); err != nil && !s.byCounters {
			return 0, err
		}
	}
	if s.byCounters {
		return next, l.find(ctx, client, counted, s, lockValue.MatchString)
	}
	return next, l.find(ctx, client, counted, s, vagueValue.MatchString)
}

// deniesRange reports whether a master has refused GETRANGE itself.
func deniesRange(err error) bool {
	return transport.CauseOf(err) == transport.CauseNoRights || redis.HasErrorPrefix(err, "unknown command")
}

// find adds those keys to the result that have the prefix, and whose value matches.
func (l *lister) find(ctx context.Context, client redis.UniversalClient, keys []string, s *masterScan, matches func(string) bool) error {
	pipe, values := client.Pipeline(), map[string]*redis.StringCmd{}
	for _, key := range keys {
		switch lock, _ := slotOf(key); {
		case !strings.HasPrefix(lock, l.prefix) && !strings.HasPrefix(key, l.prefix):
		case s.byCounters:
			values[key] = pipe.Get(ctx, key)
		default:
			values[key] = pipe.GetRange(ctx, key, 0, 40)
		}
	}
	if err := transport.Execute(ctx, pipe); err != nil {
		return err
	}
	for name, value := range values {
		switch err := errorOf(value); {
		case transport.DeniesKey(err):
			s.denied = s.denied || !strings.HasPrefix(name, "{") // with braces, it is mostly a further key, or the second guess of countedBy
		case err != nil && transport.CauseOf(err) != transport.CauseWrongType:
			return err
		case matches(value.Val()):
			s.names = append(s.names, name)
		}
	}
	return nil
}

// sharedCounter matches the results of [transport.SharedCounterKey].
var sharedCounter = regexp.MustCompile(`^quorumlock:[0-9a-f]{3}:fence$`)

// countedBy returns the names of the locks that have this counter. The locks a and {a} have the same one.
func countedBy(counter string) (names []string) {
	tagged := strings.TrimSuffix(counter, transport.CounterSuffix)
	for _, name := range []string{tagged, strings.TrimSuffix(strings.TrimPrefix(tagged, "{"), "}")} {
		if transport.CounterKey(name) == counter {
			names = append(names, name)
		}
	}
	return names
}

// slotOf reverses [transport.SlotKey]. The locks a and {a} have the same slots, and slotOf returns a.
func slotOf(key string) (name string, slot int) {
	const infix = ":slot:"
	if i := strings.LastIndex(key, infix); i >= 0 {
		slot, _ = strconv.Atoi(key[i+len(infix):])
		for _, name := range slices.Backward(countedBy(key[:i] + transport.CounterSuffix)) {
			if slot > 0 && slot < redlock.MaxSlots && transport.SlotKey(name, slot) == key {
				return name, slot
			}
		}
	}
	return key, 0
}

// compareKeys orders keys by their lock, and then by their slot.
func compareKeys(a, b string) int {
	nameA, slotA := slotOf(a)
	nameB, slotB := slotOf(b)
	return cmp.Or(cmp.Compare(nameA, nameB), cmp.Compare(slotA, slotB))
}

// errorOf returns the error of a command. A missing key is not an error.
func errorOf(cmd redis.Cmder) error {
	if errors.Is(cmd.Err(), redis.Nil) {
		return nil
	}
	return cmd.Err()
}

func addressOf(client redis.UniversalClient) string { return client.(*redis.Client).Options().Addr }

// describeAnswer returns the message for a master that answered with an error or not at all. The request needs these rights.
func describeAnswer(err error, rights string, timeout time.Duration) string {
	text := transport.Redact(err.Error())
	if transport.DeniesSelect(err) {
		rights = "+select"
	}
	switch {
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded):
		return fmt.Sprintf("no answer within %v", timeout)
	case transport.CauseOf(err) == transport.CauseNoRights:
		return fmt.Sprintf("this user needs ACL SETUSER <user> %s: %s", rights, text)
	}
	return text
}
