package resource

import (
	"context"
	"fmt"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
)

// Stores creates the store that holds each run's protected value.
type Stores interface {
	// String returns the name accepted by the --resource flag: memory, file, redis or postgres.
	String() string
	// New creates a store with the given guard and initial value.
	New(ctx context.Context, guard chaos.Guard, value int) (chaos.Store, error)
	// Close deletes all stores and shuts down any server that was started for them.
	Close() error
}

// Memory creates in-memory stores.
var Memory Stores = memoryStores{}

type memoryStores struct{}

func (memoryStores) String() string { return "memory" }
func (memoryStores) Close() error   { return nil }
func (memoryStores) New(_ context.Context, guard chaos.Guard, value int) (chaos.Store, error) {
	return chaos.NewMemory(guard, value), nil
}

// operationTimeout is the time limit for a single store operation.
const operationTimeout = 10 * time.Second

// checkGuard returns an error unless guard is the canonical name of a known guard. The stores
// compare names exactly, so an alternative spelling would leave the value unguarded.
func checkGuard(guard chaos.Guard) error {
	known, err := chaos.GuardByName(string(guard))
	if err == nil && known != guard {
		return fmt.Errorf("unknown guard %q: expected %s", guard, known)
	}
	return err
}
