// Package importer uses the types that most packages of a service use.
package importer

import (
	"context"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

// Use never runs. A test only compiles it.
func Use(ctx context.Context, locks *redlock.Client, items fence.SQL, db fence.Queryer, opts ...redlock.Option) error {
	defer locks.Close()
	if _, err := locks.Check(ctx); err != nil {
		return err
	}
	return locks.Do(ctx, "item", func(ctx context.Context, l *redlock.Lock) error {
		return items.Get(ctx, db, "item", l.Token())
	}, opts...)
}
