package chaos

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/lockctx"
	"github.com/quorumlock/quorumlock/redlock"
)

// An op is one client's operation on a register. A write increments the value that the client read last.
type op struct {
	client        string
	kind          Kind // Read or Wrote
	token         redlock.Token
	hasHolder     bool // otherwise the token is bare
	wantRefused   bool
	wantSameToken bool // the reason for the refusal
	wantLost      bool // the write overwrites a value that the client has not read
}

// An opRunner applies ops to a register.
type opRunner struct {
	register    *Register
	lastRead    map[string]Snapshot // by client
	lastWritten int                 // the value of the last accepted write
}

func (r *opRunner) apply(o op) (err error) {
	caller := Caller{Client: o.client, Token: o.token}
	if o.hasHolder {
		caller.Holder = lockctx.NewHolder(o.token, o.client)
	}
	if o.kind == Read {
		r.lastRead[o.client], err = r.register.Read(caller)
		return err
	}
	base := r.lastRead[o.client]
	written, err := r.register.Write(caller, base, base.Value+1)
	if err == nil {
		r.lastWritten = written.Value
	}
	return err
}

// Two clients increment a register that starts at 0. GuardWrites and GuardReadsWrites refuse a token
// that is smaller than an earlier one. GuardCAS compares versions instead. Under GuardMark, each
// read marks the register with its token, and only that token may write.
func TestRegisterAppliesEachGuard(t *testing.T) {
	tests := []struct {
		name      string
		guard     Guard
		ops       []op
		wantValue int
	}{
		{
			name:  "without a guard, a stale write loses an update",
			guard: NoGuard,
			ops: []op{
				{client: "1", kind: Read, token: 1},
				{client: "2", kind: Read, token: 2},
				{client: "2", kind: Wrote, token: 2},
				{client: "1", kind: Wrote, token: 1, wantLost: true},
			},
			wantValue: 1,
		},
		{
			name:  "a stale write is refused",
			guard: GuardWrites,
			ops: []op{
				{client: "1", kind: Read, token: 1},
				{client: "2", kind: Read, token: 2},
				{client: "2", kind: Wrote, token: 2},
				{client: "1", kind: Wrote, token: 1, wantRefused: true},
			},
			wantValue: 1,
		},
		{
			name:  "fencing only writes accepts a stale write that arrives first",
			guard: GuardWrites,
			ops: []op{
				{client: "1", kind: Read, token: 1},
				{client: "2", kind: Read, token: 2},
				{client: "1", kind: Wrote, token: 1},
				{client: "2", kind: Wrote, token: 2, wantLost: true},
			},
			wantValue: 1,
		},
		{
			name:  "a read makes smaller tokens stale",
			guard: GuardReadsWrites,
			ops: []op{
				{client: "1", kind: Read, token: 1},
				{client: "2", kind: Read, token: 2},
				{client: "1", kind: Wrote, token: 1, wantRefused: true},
				{client: "2", kind: Wrote, token: 2},
			},
			wantValue: 1,
		},
		{
			name:  "a stale read is refused",
			guard: GuardReadsWrites,
			ops: []op{
				{client: "1", kind: Read, token: 1},
				{client: "2", kind: Read, token: 2},
				{client: "2", kind: Wrote, token: 2},
				{client: "1", kind: Read, token: 1, wantRefused: true},
			},
			wantValue: 1,
		},
		{
			name:  "a version allows one write, regardless of tokens",
			guard: GuardCAS,
			ops: []op{
				{client: "1", kind: Read, token: 2},
				{client: "2", kind: Read, token: 1},
				{client: "2", kind: Wrote, token: 1},
				{client: "1", kind: Wrote, token: 2, wantRefused: true},
			},
			wantValue: 1,
		},
		{
			name:  "the last reader owns the mark, regardless of tokens",
			guard: GuardMark,
			ops: []op{
				{client: "1", kind: Read, token: 2},
				{client: "2", kind: Read, token: 1},
				{client: "1", kind: Wrote, token: 2, wantRefused: true},
				{client: "2", kind: Wrote, token: 1},
			},
			wantValue: 1,
		},
		{
			name:  "a late mark displaces the current holder",
			guard: GuardMark,
			ops: []op{
				{client: "2", kind: Read, token: 2},
				{client: "2", kind: Wrote, token: 2},
				{client: "1", kind: Read, token: 1},
				{client: "2", kind: Wrote, token: 2, wantRefused: true},
				{client: "1", kind: Wrote, token: 1},
			},
			wantValue: 2,
		},
		{
			name:  "the second holder of a token is refused",
			guard: GuardReadsWrites,
			ops: []op{
				{client: "1", kind: Read, token: 1, hasHolder: true},
				{client: "2", kind: Read, token: 1, hasHolder: true, wantRefused: true, wantSameToken: true},
				{client: "2", kind: Wrote, token: 1, hasHolder: true, wantRefused: true, wantSameToken: true},
				{client: "1", kind: Wrote, token: 1, hasHolder: true},
			},
			wantValue: 1,
		},
		{
			name:  "a guard of writes lets the second holder of a token read",
			guard: GuardWrites,
			ops: []op{
				{client: "1", kind: Wrote, token: 1, hasHolder: true},
				{client: "2", kind: Read, token: 1, hasHolder: true},
				{client: "2", kind: Wrote, token: 1, hasHolder: true, wantRefused: true, wantSameToken: true},
			},
			wantValue: 1,
		},
		{
			name:  "a repeated bare token loses an update",
			guard: GuardReadsWrites,
			ops: []op{
				{client: "1", kind: Read, token: 1},
				{client: "2", kind: Read, token: 1},
				{client: "2", kind: Wrote, token: 1},
				{client: "1", kind: Wrote, token: 1, wantLost: true},
			},
			wantValue: 1,
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var events History
			register := NewRegister(NewMemory(tt.guard, 0), func(e Event) { events = append(events, e) })
			runner := opRunner{register: register, lastRead: map[string]Snapshot{}}

			for i, o := range tt.ops {
				err := runner.apply(o)

				require.Len(t, events, i+1, "each operation must record one event")
				if o.wantRefused {
					assert.ErrorIs(t, err, ErrStale, "operation %d", i)
					assert.Equal(t, Refused, events[i].Kind, "operation %d", i)
				} else {
					assert.NoError(t, err, "operation %d", i)
					assert.Equal(t, o.kind, events[i].Kind, "operation %d", i)
				}
				assert.Equal(t, o.wantLost, events[i].Lost, "operation %d", i)
				assert.Equal(t, o.wantSameToken, events[i].SameToken, "operation %d", i)
			}
			assert.Equal(t, tt.wantValue, runner.lastWritten)
		})
	}
}

// brokenStore fails every operation.
type brokenStore struct{}

var errBroken = errors.New("the disk is full")

func (brokenStore) Read(context.Context, redlock.Token) (Snapshot, error) {
	return Snapshot{}, errBroken
}
func (brokenStore) Write(context.Context, redlock.Token, Snapshot, int) error { return errBroken }

// A failure of the store must not be mistaken for a refusal by the guard.
func TestRegisterReturnsErrorsOfItsStore(t *testing.T) {
	var events History
	register := NewRegister(brokenStore{}, func(e Event) { events = append(events, e) })

	const value = 1
	caller := Caller{Client: "1", Token: 1}
	_, readErr := register.Read(caller)
	_, writeErr := register.Write(caller, Snapshot{}, value)

	assert.ErrorIs(t, readErr, errBroken)
	assert.NotErrorIs(t, readErr, ErrStale)
	assert.ErrorIs(t, writeErr, errBroken)
	assert.NotErrorIs(t, writeErr, ErrStale)
	assert.Empty(t, events)
}

// Each workload is asked for five writes. A stock sells one item per write, so it stops after
// three.
func TestWorkloadsChangeTheValueAndOnlyAStockRunsOut(t *testing.T) {
	const items, maxWrites = 3, 5
	wantWrites := map[Workload]int{Counter: maxWrites, Stock: items, Append: maxWrites}

	for _, workload := range Workloads() {
		t.Run(string(workload), func(t *testing.T) {
			value := workload.Initial(items)

			writes := 0
			for ; writes < maxWrites; writes++ {
				next, more := workload.Next(value)
				if !more {
					break
				}
				require.NotEqual(t, value, next)
				value = next
			}

			assert.Equal(t, wantWrites[workload], writes)
		})
	}
}

func TestWorkloadByNameRefusesAnUnknownName(t *testing.T) {
	_, err := WorkloadByName("sums")

	assert.Error(t, err)
}
