package names

import (
	"context"
	"io"
	"log/slog"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	. "github.com/quorumlock/quorumlock/redlock"
	"github.com/hashicorp/go-multierror"
	"github.com/redis/go-redis/v9"
)

var _ func(context.Context, []string, ...Option) (*Client, error) = Connect
var _ func(...*Trace) *Trace = JoinTraces
var _ func(*slog.Logger) *Trace = LogTrace
var _ func([]redis.UniversalClient, ...Option) (*Client, error) = New
var _ func(time.Duration) Option = WithAutoExtend
var _ func(clock.Clock) Option = WithClock
var _ func(float64) Option = WithDriftFactor
var _ func(time.Duration) Option = WithFenceRetention
var _ func(time.Duration) Option = WithNodeTimeout
var _ func(int) Option = WithQuorum
var _ func(io.Reader) Option = WithRandom
var _ func() Option = WithReentrant
var _ func(time.Duration, time.Duration) Option = WithRetry
var _ func() Option = WithStrict
var _ func(time.Duration) Option = WithTTL
var _ func(*Trace) Option = WithTrace
var _ func(context.Context, string, ...Option) (*Lock, error) = new(Client).Acquire
var _ func(context.Context, []string, ...Option) (*Locks, error) = new(Client).AcquireAll
var _ func(context.Context) (Health, error) = new(Client).Check
var _ func() error = new(Client).Close
var _ func(context.Context, string, func(context.Context, *Lock) error, ...Option) error = new(Client).Do
var _ func(context.Context, Initialization) error = new(Client).Initialize
var _ func(context.Context, string, ...Option) (*Lock, error) = new(Client).TryAcquire
var _ func() context.Context = new(Lock).Context
var _ func() error = new(Lock).Err
var _ func(context.Context) error = new(Lock).Extend
var _ func() string = new(Lock).Name
var _ func(context.Context) error = new(Lock).Release
var _ func() time.Duration = new(Lock).Remaining
var _ func() Token = new(Lock).Token
var _ func() time.Time = new(Lock).Until
var _ func() context.Context = new(Locks).Context
var _ func() error = new(Locks).Err
var _ func(context.Context) error = new(Locks).Extend
var _ func(string) *Lock = new(Locks).Lock
var _ func() []*Lock = new(Locks).Locks
var _ func(context.Context) error = new(Locks).Release
var _ func() time.Duration = new(Locks).Remaining
var _ func() string = new(NodeError).Error
var _ func() bool = new(NodeError).Refused
var _ func() error = new(NodeError).Unwrap
var _ func() string = new(QuorumError).Error
var _ func() []error = new(QuorumError).Unwrap
var _ []MasterHealth = (*new(Health)).Masters
var _ bool = (*new(Initialization)).First
var _ time.Duration = (*new(Initialization)).LongestTTL
var _ func(string) = (*new(Initialization)).Tell
var _ string = (*new(MasterHealth)).AppendFsync
var _ string = (*new(MasterHealth)).AppendOnly
var _ time.Duration = (*new(MasterHealth)).ClockOffset
var _ []error = (*new(MasterHealth)).Errors
var _ string = (*new(MasterHealth)).Marker
var _ string = (*new(MasterHealth)).MaxmemoryPolicy
var _ string = (*new(MasterHealth)).Node
var _ bool = (*new(MasterHealth)).Reachable
var _ string = (*new(MasterHealth)).Role
var _ time.Duration = (*new(MasterHealth)).RoundTrip
var _ string = (*new(MasterHealth)).RunID
var _ time.Duration = (*new(MasterHealth)).Uptime
var _ string = (*new(MasterHealth)).Version
var _ []string = (*new(MasterHealth)).Warnings
var _ error = (*new(NodeError)).Err
var _ string = (*new(NodeError)).Node
var _ func() string = (*new(Op)).String
var _ *multierror.Error = (*new(QuorumError)).Errors
var _ int = (*new(QuorumError)).Lost
var _ string = (*new(QuorumError)).Name
var _ int = (*new(QuorumError)).Need
var _ string = (*new(QuorumError)).Op
var _ int = (*new(QuorumError)).Unknown
var _ int = (*new(QuorumError)).Won
var _ func(context.Context, string) func(Token, error) = (*new(Trace)).Acquiring
var _ func(string, int) = (*new(Trace)).CleanedUp
var _ func(string, error) = (*new(Trace)).ExtendFailed
var _ func(string, time.Time) = (*new(Trace)).Extended
var _ func(string, Token, time.Duration) = (*new(Trace)).Granted
var _ func(string, error) = (*new(Trace)).Lost
var _ func(Op, string, int, time.Duration, error) = (*new(Trace)).NodeAnswered
var _ func(string, error) = (*new(Trace)).Refused
var _ func(string, time.Duration, error) = (*new(Trace)).Released
var _ func(Op, string) = (*new(Trace)).RoundStarted
var _ = DefaultDriftFactor
var _ = DefaultFenceRetention
var _ = DefaultRetryMax
var _ = DefaultRetryMin
var _ = DefaultTTL
var _ = MarkerKey
var _ = MaxNameLen
var _ = MaxTTL
var _ = MinTTL
var _ = OpAcquire
var _ = OpConfirm
var _ = OpExtend
var _ = OpMark
var _ = OpRelease
var _ = OpRepair
var _ Client
var _ Health
var _ Initialization
var _ Lock
var _ Locks
var _ MasterHealth
var _ NodeError
var _ Op
var _ Option
var _ QuorumError
var _ Token
var _ Trace
var _ = ErrExpired
var _ = ErrHeld
var _ = ErrInvalid
var _ = ErrLost
var _ = ErrNoQuorum
var _ = ErrReleased
var _ = ErrUnmarked
