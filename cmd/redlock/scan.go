package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/keyspace"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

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
	for pages := keyspace.Strings(client); !s.Complete && len(s.names) <= l.limit; {
		start := time.Now()
		if err := l.scanPage(ctx, client, pages, &s); err != nil {
			rights := "+scan +get"
			if l.masters.strict {
				rights += " +getrange"
			}
			s.Error = describeAnswer(err, rights, answerTimeout(client))
			break
		}
		if s.Complete = pages.Done(); !s.Complete && clock.System().Sleep(ctx, time.Since(start)) != nil {
			break
		}
	}
	return s
}

// scanPage reads the first bytes of every string, because a key without an expiry outlives its counter. A user who may not do that finds
// locks by their counters.
func (l *lister) scanPage(ctx context.Context, client redis.UniversalClient, pages *keyspace.Scan, s *masterScan) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), answerTimeout(client)) // the end of the search is not an error of the master
	defer cancel()
	keys, err := pages.Next(ctx)
	if err != nil {
		return err
	}
	s.shared = s.shared || !l.masters.strict && slices.ContainsFunc(keys, keyspace.IsSharedCounter)
	var counted, others []string
	for _, key := range keys {
		if strings.HasSuffix(key, transport.CounterSuffix) {
			counted = append(counted, keyspace.CountedBy(key)...)
		} else {
			others = append(others, key)
		}
	}
	if l.masters.strict {
		return l.find(ctx, client, others, s, keyspace.StartsAsLock)
	}
	if !s.byCounters {
		err = l.find(ctx, client, others, s, func(start string) bool { return keyspace.StartsAsLock(start) && !keyspace.IsRandomPart(start) })
		if s.byCounters = deniesRange(err); err != nil && !s.byCounters {
			return err
		}
	}
	if s.byCounters {
		return l.find(ctx, client, counted, s, keyspace.StartsAsLock)
	}
	return l.find(ctx, client, counted, s, keyspace.IsRandomPart)
}

// deniesRange reports whether a master has refused GETRANGE itself.
func deniesRange(err error) bool {
	return transport.CauseOf(err) == transport.CauseNoRights || redis.HasErrorPrefix(err, "unknown command")
}

// find adds those keys to the result that have the prefix, and whose value matches.
func (l *lister) find(ctx context.Context, client redis.UniversalClient, keys []string, s *masterScan, matches func(string) bool) error {
	pipe, values := client.Pipeline(), map[string]*redis.StringCmd{}
	for _, key := range keys {
		switch lock, _ := keyspace.SlotOf(key); {
		case !strings.HasPrefix(lock, l.prefix) && !strings.HasPrefix(key, l.prefix):
		case s.byCounters:
			values[key] = pipe.Get(ctx, key)
		default:
			values[key] = pipe.GetRange(ctx, key, 0, keyspace.StartLen-1)
		}
	}
	if err := transport.Execute(ctx, pipe); err != nil {
		return err
	}
	for name, value := range values {
		switch err := errorOf(value); {
		case transport.DeniesKey(err):
			s.denied = s.denied || !strings.HasPrefix(name, "{") // with braces, it is mostly a further key, or the second guess of CountedBy
		case err != nil && transport.CauseOf(err) != transport.CauseWrongType:
			return err
		case matches(value.Val()):
			s.names = append(s.names, name)
		}
	}
	return nil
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
