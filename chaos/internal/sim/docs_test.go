package sim

import (
	"context"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/redlock"
)

// docs/harness/extending.md has an exact copy of the following code.

var careless = chaos.Scheme{
	Name:    "careless",
	About:   "SET NX PX, and a DEL by whoever comes",
	Masters: 1,
	Open:    func(env chaos.Env) (chaos.Locker, error) { return carelessClient{env}, nil },
}

type carelessClient struct{ env chaos.Env }

func (c carelessClient) Acquire(ctx context.Context, name string) (chaos.Hold, error) {
	ttl := strconv.FormatInt(c.env.TTL.Milliseconds(), 10)
	_, ok, err := c.env.Redis.Do(ctx, 0, "SET", name, "taken", "NX", "PX", ttl)
	switch {
	case err != nil:
		return nil, err
	case !ok:
		return nil, redlock.ErrHeld
	}
	return carelessHold{c.env, name}, nil
}

type carelessHold struct {
	env  chaos.Env
	name string
}

func (h carelessHold) Token() redlock.Token         { return 0 }
func (h carelessHold) Remaining() time.Duration     { return h.env.TTL }
func (h carelessHold) Extend(context.Context) error { return redlock.ErrExpired }
func (h carelessHold) Release(ctx context.Context) error {
	_, _, err := h.env.Redis.Do(ctx, 0, "DEL", h.name)
	return err
}

var masterFlushed = Fault{
	Name: "master-flushed", About: "an operator runs FLUSHALL on a master",
	Uses: []injection{flushes, cuts},
	Draw: func(b *planBuilder) {
		b.maybePartition() // Redlock survives one faulty master unless the holder has a bare majority
		b.add("flush", b.master(), 0)
	},
}

var flushes = injection{
	name:     "flush",
	kind:     chaos.FaultDataLoss,
	onMaster: true,
	amount:   noAmount,
	apply: func(_ *World, _ *client, m *master, _ time.Duration) string {
		m.store.Clear()
		return "is flushed"
	},
}

// End of the copy.

func TestExtendingPageHasTheCodeOfThisTest(t *testing.T) {
	page := testenv.ReadPage(t, "../../../docs/harness/extending.md")
	source, err := os.ReadFile("docs_test.go")
	require.NoError(t, err)

	for n, block := range page.Blocks("go") {
		assert.Contains(t, string(source), block, "example %d on the page differs from the tested code", n+1)
	}
}

func TestSearchBreaksTheExamplesOfThePage(t *testing.T) {
	// Register the page's fault for the duration of this test.
	known := injections
	defer func() { injections = known }()
	injections = collect(append(Faults(), masterFlushed))
	locks := []chaos.Scheme{careless, schemeNamed(t, "redlock")}
	cells := Cells(locks, []Fault{masterFlushed}, []chaos.Guard{chaos.NoGuard}, randomWorkloads)
	require.Len(t, cells, len(locks))

	for _, cell := range cells {
		const schedules = 70 // the fewest that make search gives a cell by default
		assert.Equal(t, chaos.Unknown, cell.Expected, "a new fault has no expected outcome")
		assert.True(t, breaksWithin(cell, schedules), "%s must break", cellName(cell))
	}
}
