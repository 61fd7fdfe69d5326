package names

import (
	"context"
	"testing"

	"github.com/quorumlock/quorumlock/redlock"
	. "github.com/quorumlock/quorumlock/redlock/redlocktest"
)

var _ Locks
var _ *redlock.Client = new(Locks).Client
var _ func(context.Context, string, ...redlock.Option) (*redlock.Lock, error) = (*new(Locks)).Acquire
var _ func(context.Context, []string, ...redlock.Option) (*redlock.Locks, error) = (*new(Locks)).AcquireAll
var _ func(context.Context) (redlock.Health, error) = (*new(Locks)).Check
var _ func(context.Context, ...string) (redlock.Health, error) = (*new(Locks)).CheckLocks
var _ func() error = (*new(Locks)).Close
var _ func(context.Context, string, func(context.Context, *redlock.Lock) error, ...redlock.Option) error = (*new(Locks)).Do
var _ func(string) = (*new(Locks)).Expire
var _ func(string) bool = (*new(Locks)).Held
var _ func(string) int = (*new(Locks)).Holders
var _ func(context.Context, redlock.Initialization) error = (*new(Locks)).Initialize
var _ func(context.Context, string, func(context.Context, *redlock.Lock) error, ...redlock.Option) error = (*new(Locks)).Lead
var _ func(...redlock.Option) *redlock.Names = (*new(Locks)).Names
var _ func(...redlock.Option) *redlock.Client = (*new(Locks)).NewClient
var _ func(context.Context, []redlock.Holder, ...redlock.Option) error = (*new(Locks)).Revoke
var _ func(...int) = (*new(Locks)).Start
var _ func(context.Context, string, ...redlock.Option) (redlock.Status, error) = (*new(Locks)).Status
var _ func(string) redlock.Token = (*new(Locks)).Steal
var _ func(...int) = (*new(Locks)).Stop
var _ func(context.Context, string, ...redlock.Option) (*redlock.Lock, error) = (*new(Locks)).TryAcquire

const _ = Masters

var _ func(testing.TB, ...redlock.Option) *Locks = New
