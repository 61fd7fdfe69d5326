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
	OneShard bool   `json:"one_shard,omitempty"` // it is a node of a cluster that has, or may have, other shards

	locks keyspace.Finder
}

// scan searches one master until it has more names than the limit, or ctx ends. It rests after each page for as long as the page took.
func (l *lister) scan(ctx context.Context, client redis.UniversalClient) masterScan {
	s := masterScan{Master: addressOf(client), locks: keyspace.Finder{Prefix: l.prefix, Strict: l.masters.strict}}
	for pages := keyspace.Strings(client); !s.Complete && len(s.locks.Found) <= l.limit; {
		start := time.Now()
		if err := s.readPage(ctx, client, pages); err != nil {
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
	if s.Error == "" && isOneShard(ctx, client) {
		s.OneShard, s.Complete = true, false
	}
	return s
}

// isOneShard reports whether SCAN may have seen only a part of a cluster. It asks with HELLO first, which needs no right.
func isOneShard(ctx context.Context, client redis.UniversalClient) bool {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), answerTimeout(client))
	defer cancel()
	var mode any
	switch hello := client.Do(ctx, "hello").Val().(type) {
	case map[any]any:
		mode = hello["mode"]
	case []any: // with protocol=2
		if i := slices.Index(hello, any("mode")); i >= 0 && i+1 < len(hello) {
			mode = hello[i+1]
		}
	}
	return mode == "cluster" && !slices.Contains(strings.Fields(client.ClusterInfo(ctx).Val()), "cluster_size:1")
}

func (s *masterScan) readPage(ctx context.Context, client redis.UniversalClient, pages *keyspace.Scan) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), answerTimeout(client)) // the end of the search is not an error of the master
	defer cancel()
	keys, err := pages.Next(ctx)
	if err != nil {
		return err
	}
	return s.locks.Read(ctx, client, keys)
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
