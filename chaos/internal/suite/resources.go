//go:build unix

package suite

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/live"
	"github.com/quorumlock/quorumlock/chaos/internal/live/resource"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/probe"
)

// The stores that can hold the protected resource.
const (
	everyStore = "" // the default: memory, with some runs repeated on the others
	inMemory   = "memory"
	inFile     = "file"
	inRedis    = "redis"
	inPostgres = "postgres"
)

const postgresAdvice = "install the postgresql package, or set RESOURCE to a database URL"

// realStoreScenarios lists the scenarios that a complete run repeats against a file, Redis and
// PostgreSQL, because their outcome depends on the guard.
var realStoreScenarios = []string{"gc-pause", "gc-pause-before-write-of-2", "delayed-write"}

// openStores tracks the stores opened for a run.
type openStores struct {
	all    []resource.Stores
	closes []func() error
}

// open opens the store named by want, which is a result of parseResource.
func (s *openStores) open(ctx context.Context, w io.Writer, want string, pool *masters.Pool, runs []live.Run) error {
	switch want {
	case everyStore:
		if !slices.ContainsFunc(runs, runsOnRealStores) {
			return nil
		}
		return s.openAll(ctx, w, pool)
	case inMemory:
		return nil
	case inFile:
		return s.keep(resource.Files())
	case inRedis:
		return s.openRedis(ctx, pool)
	case inPostgres:
		return s.keep(resource.StartPostgres(ctx))
	default: // a database URL
		return s.keep(resource.OpenPostgres(ctx, want))
	}
}

// openAll opens every store, but only prints a warning if PostgreSQL is missing or fails to start.
func (s *openStores) openAll(ctx context.Context, w io.Writer, pool *masters.Pool) error {
	if err := s.keep(resource.Files()); err != nil {
		return err
	}
	if err := s.openRedis(ctx, pool); err != nil {
		return err
	}
	err := s.keep(resource.StartPostgres(ctx))
	if err != nil && ctx.Err() == nil {
		fmt.Fprintf(w, "WARNING: skipping the runs on PostgreSQL: %s; %s\n", probe.Line(err), postgresAdvice)
		return nil
	}
	return err
}

// keep records newly opened stores, unless opening them has failed.
func (s *openStores) keep(stores resource.Stores, err error) error {
	if err != nil {
		return err
	}
	s.all = append(s.all, stores)
	s.closes = append(s.closes, stores.Close)
	return nil
}

// openRedis opens a store on a dedicated master, which holds the resource but no lock.
func (s *openStores) openRedis(ctx context.Context, pool *masters.Pool) error {
	all, err := pool.Take(ctx, 1, masters.AOFAlways)
	if err != nil {
		return err
	}
	stores, err := resource.Redis(all[0].URL(all[0].Addr()), pool.Lock())
	if err != nil {
		return errors.Join(err, pool.Return(all))
	}
	s.closes = append(s.closes, func() error { return pool.Return(all) })
	return s.keep(stores, nil)
}

// close closes the stores in reverse order.
func (s *openStores) close() error {
	var err error
	for _, closeStore := range slices.Backward(s.closes) {
		err = errors.Join(err, closeStore())
	}
	return err
}

// place assigns the store named by want to each run. With everyStore, the runs use memory, and
// some are repeated on each open store.
func (s *openStores) place(want string, runs []live.Run) []live.Run {
	if want == inMemory {
		return runs
	}
	var placed []live.Run
	for _, r := range runs {
		if want == everyStore {
			placed = append(placed, r)
		}
		if want != everyStore || runsOnRealStores(r) {
			for _, stores := range s.all {
				r.Stores = stores
				placed = append(placed, r)
			}
		}
	}
	return placed
}

func runsOnRealStores(r live.Run) bool {
	return r.Scheme.Name == "redlock" && slices.Contains(realStoreScenarios, r.Scenario.Name)
}

// parseResource parses a --resource value and returns a store name or a database URL.
func parseResource(want string) (string, error) {
	const database = "a database URL such as postgres://host/name"
	switch {
	case want == everyStore, strings.HasPrefix(want, "postgres://"), strings.HasPrefix(want, "postgresql://"):
		return want, nil
	case strings.ContainsAny(want, ":@="): // do not echo the value; it may contain a password
		return "", errors.New("the resource is not " + database)
	}
	names := []string{inMemory, inFile, inRedis, inPostgres}
	place, err := chaos.ByName("resource", names, want, func(name string) string { return name })
	if err != nil {
		return "", fmt.Errorf("%w, or %s", err, database)
	}
	return place, nil
}
