// Package importer stands in for a typical package in a service by using the most common types.
package importer

import (
	"context"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

// Use is compiled by a test but never run.
func Use(ctx context.Context, locks *redlock.Client, items fence.SQL, db fence.Queryer, opts ...redlock.Option) error {
	defer locks.Close()
	if _, err := locks.Check(ctx); err != nil {
		return err
	}
	return locks.Do(ctx, "item", func(ctx context.Context, l *redlock.Lock) error {
		return items.Get(ctx, db, "item", l.Token())
	}, opts...)
}
