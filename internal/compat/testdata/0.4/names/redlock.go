package names

import (
	"context"
	"io"
	"log/slog"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	. "github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/diagnosis"
	"github.com/quorumlock/quorumlock/redlock/transport"
	"github.com/hashicorp/go-multierror"
	"github.com/redis/go-redis/v9"
)

var _ Client
var _ func(context.Context, string, ...Option) (*Lock, error) = (*new(Client)).Acquire
var _ func(context.Context, []string, ...Option) (*Locks, error) = (*new(Client)).AcquireAll
var _ func(context.Context) (Health, error) = (*new(Client)).Check
var _ func(context.Context, ...string) (Health, error) = (*new(Client)).CheckLocks
var _ func() error = (*new(Client)).Close
var _ func(context.Context, string, func(context.Context, *Lock) error, ...Option) error = (*new(Client)).Do
var _ func(context.Context, Initialization) error = (*new(Client)).Initialize
var _ func(context.Context, string, func(context.Context, *Lock) error, ...Option) error = (*new(Client)).Lead
var _ func(...Option) *Names = (*new(Client)).Names
var _ func(context.Context, []Holder, ...Option) error = (*new(Client)).Revoke
var _ func(context.Context) error = (*new(Client)).Start
var _ func(context.Context, string, ...Option) (Status, error) = (*new(Client)).Status
var _ func(context.Context, string, ...Option) (*Lock, error) = (*new(Client)).TryAcquire
var _ func(context.Context, []string, ...Option) (*Client, error) = Connect

const _ = DefaultDriftFactor
const _ = DefaultFenceRetention
const _ = DefaultRetryMax
const _ = DefaultRetryMin
const _ = DefaultTTL

var _ error = ErrClosed
var _ error = ErrExpired
var _ error = ErrHeld
var _ error = ErrInvalid
var _ error = ErrLost
var _ error = ErrNoQuorum
var _ error = ErrReleased
var _ error = ErrUnfit
var _ error = ErrUnmarked
var _ Finding
var _ diagnosis.FindingCode = new(Finding).Code
var _ error = new(Finding).Err
var _ func() string = (*new(Finding)).Error
var _ func() error = (*new(Finding)).Unwrap

const _ = FindingCertificate
const _ = FindingClock
const _ = FindingClusterMode
const _ = FindingClusterNode

var _ FindingCode
var _ func() bool = (*new(FindingCode)).FaultsList
var _ func() diagnosis.Severity = (*new(FindingCode)).Severity

const _ = FindingCopiedMarker
const _ = FindingEvenNumber
const _ = FindingEviction
const _ = FindingExpectsNoTLS
const _ = FindingExpectsTLS
const _ = FindingFewRights
const _ = FindingLateSync
const _ = FindingLoading
const _ = FindingLogin
const _ = FindingMissingRights
const _ = FindingNoAnswer
const _ = FindingNoChannels
const _ = FindingNoConfig
const _ = FindingNoInfo
const _ = FindingNoPersistence
const _ = FindingNoRewriteSync
const _ = FindingNoRunID
const _ = FindingNoScripts
const _ = FindingNoSpare
const _ = FindingNotStrict
const _ = FindingOldVersion
const _ = FindingOtherList
const _ = FindingOutOfMemory
const _ = FindingRefused
const _ = FindingRefusesWrites
const _ = FindingRejoining
const _ = FindingReplica
const _ = FindingRestarted
const _ = FindingSameServer
const _ = FindingSeveralServers
const _ = FindingUnknownHost
const _ = FindingUnmarked
const _ = FindingUnreachable
const _ = FindingUntriedRights

var _ Health
var _ []diagnosis.MasterHealth = new(Health).Masters
var _ []diagnosis.Finding = new(Health).Findings
var _ Holder
var _ HolderKind = new(Holder).Kind
var _ string = new(Holder).Owner
var _ int = new(Holder).Slot
var _ Token = new(Holder).Token
var _ time.Duration = new(Holder).Left
var _ int = new(Holder).Masters
var _ bool = new(Holder).Finished
var _ bool = new(Holder).Revoked
var _ time.Time = new(Holder).Since
var _ func() bool = (*new(Holder)).Revocable
var _ func() string = (*new(Holder)).String

const _ = HolderExclusive
const _ = HolderForeign

var _ HolderKind

const _ = HolderOtherType
const _ = HolderReader

var _ Initialization
var _ time.Duration = new(Initialization).LongestTTL
var _ bool = new(Initialization).First
var _ func(string) = new(Initialization).Tell
var _ func(...*Trace) *Trace = JoinTraces
var _ Lock
var _ func() = (*new(Lock)).CancelMinHold
var _ func() context.Context = (*new(Lock)).Context
var _ func() error = (*new(Lock)).Err
var _ func(context.Context) error = (*new(Lock)).Extend
var _ func() string = (*new(Lock)).Name
var _ func(context.Context) error = (*new(Lock)).Release
var _ func() time.Duration = (*new(Lock)).Remaining
var _ func() int = (*new(Lock)).Slot
var _ func() Token = (*new(Lock)).Token
var _ func() time.Time = (*new(Lock)).Until
var _ Locks
var _ func() context.Context = (*new(Locks)).Context
var _ func() error = (*new(Locks)).Err
var _ func(context.Context) error = (*new(Locks)).Extend
var _ func(string) *Lock = (*new(Locks)).Lock
var _ func() []*Lock = (*new(Locks)).Locks
var _ func(context.Context) error = (*new(Locks)).Release
var _ func() time.Duration = (*new(Locks)).Remaining
var _ func(*slog.Logger) *Trace = LogTrace

const _ = MarkerKey

var _ MasterError
var _ string = new(MasterError).Node
var _ error = new(MasterError).Err
var _ func() string = (*new(MasterError)).Error
var _ func() string = (*new(MasterError)).Master
var _ func() bool = (*new(MasterError)).Refused
var _ func() error = (*new(MasterError)).Unwrap
var _ MasterHealth
var _ string = new(MasterHealth).Node
var _ bool = new(MasterHealth).Reachable
var _ string = new(MasterHealth).Version
var _ string = new(MasterHealth).RunID
var _ string = new(MasterHealth).Role
var _ string = new(MasterHealth).MaxmemoryPolicy
var _ string = new(MasterHealth).AppendOnly
var _ string = new(MasterHealth).AppendFsync
var _ time.Duration = new(MasterHealth).ClockOffset
var _ time.Duration = new(MasterHealth).RoundTrip
var _ time.Duration = new(MasterHealth).Uptime
var _ []diagnosis.Finding = new(MasterHealth).Findings
var _ []error = new(MasterHealth).Errors
var _ []string = new(MasterHealth).Warnings
var _ string = new(MasterHealth).Marker
var _ MasterStatus
var _ string = new(MasterStatus).Master
var _ State = new(MasterStatus).State
var _ string = new(MasterStatus).Holder
var _ time.Duration = new(MasterStatus).Left
var _ Token = new(MasterStatus).Counter
var _ error = new(MasterStatus).Err

const _ = MaxNameLen
const _ = MaxSlots
const _ = MaxTTL
const _ = MinTTL

var _ Names
var _ func(context.Context, string) (*Lock, error) = (*new(Names)).Lock
var _ func(context.Context, string) error = (*new(Names)).Unlock
var _ func([]redis.UniversalClient, ...Option) (*Client, error) = New
var _ func([]transport.Master, ...Option) (*Client, error) = NewOver

const _ = NoLimit

var _ NodeError
var _ string = new(NodeError).Node
var _ error = new(NodeError).Err
var _ func() string = (*new(NodeError)).Error
var _ func() string = (*new(NodeError)).Master
var _ func() bool = (*new(NodeError)).Refused
var _ func() error = (*new(NodeError)).Unwrap
var _ Op
var _ func() string = (*new(Op)).String

const _ = OpAcquire
const _ = OpConfirm
const _ = OpExtend
const _ = OpMark
const _ = OpRelease
const _ = OpRepair

var _ Option
var _ func(string) string = OwnerOf
var _ func(string) (*redis.Options, error) = ParseURL
var _ QuorumError
var _ string = new(QuorumError).Op
var _ string = new(QuorumError).Name
var _ int = new(QuorumError).Need
var _ int = new(QuorumError).Won
var _ int = new(QuorumError).Lost
var _ int = new(QuorumError).Unknown
var _ string = new(QuorumError).Owner
var _ *multierror.Error = new(QuorumError).Errors
var _ func() string = (*new(QuorumError)).Error
var _ func() []*MasterError = (*new(QuorumError)).Masters
var _ func() []string = (*new(QuorumError)).Reasons
var _ func() []error = (*new(QuorumError)).Unwrap
var _ RejoinError
var _ time.Duration = new(RejoinError).Left
var _ func() string = (*new(RejoinError)).Error
var _ Severity
var _ SlotStatus
var _ State = new(SlotStatus).State
var _ []Holder = new(SlotStatus).Holders
var _ string = new(SlotStatus).Holder
var _ Token = new(SlotStatus).Token
var _ time.Duration = new(SlotStatus).Left
var _ bool = new(SlotStatus).GateClosed
var _ []MasterStatus = new(SlotStatus).Masters
var _ string = new(SlotStatus).Summary
var _ State

const _ = StateFree
const _ = StateHeld
const _ = StateReserved
const _ = StateSplit
const _ = StateUnknown

var _ Status
var _ string = new(Status).Name
var _ State = new(Status).State
var _ []Holder = new(Status).Holders
var _ int = new(Status).Waiters
var _ []SlotStatus = new(Status).Slots
var _ int = new(Status).Quorum
var _ time.Time = new(Status).Time
var _ func() string = (*new(Status)).String
var _ Token
var _ Trace
var _ func(context.Context, string) func(Token, error) = new(Trace).Acquiring
var _ func(Op, string) = new(Trace).RoundStarted
var _ func(Op, string, int, time.Duration, error) = new(Trace).MasterAnswered
var _ func(string, Token, time.Duration) = new(Trace).Granted
var _ func(string, error) = new(Trace).Refused
var _ func(string, time.Time) = new(Trace).Extended
var _ func(string, error) = new(Trace).ExtendFailed
var _ func(string, error) = new(Trace).Lost
var _ func(string, time.Duration, error) = new(Trace).Released
var _ func(string, int) = new(Trace).CleanedUp
var _ func(string, error) = new(Trace).LeadFailed
var _ func(int, error) = new(Trace).MasterUnfit
var _ func(string, error) = new(Trace).OtherList
var _ func(Op, string, int, time.Duration, error) = new(Trace).NodeAnswered

const _ = Unavailable
const _ = Unfit
const _ = UnknownLeft
const _ = Warning

var _ func(time.Duration) Option = WithAutoExtend
var _ func() Option = WithBackgroundRelease
var _ func(clock.Clock) Option = WithClock
var _ func(float64) Option = WithDriftFactor
var _ func() Option = WithExclusive
var _ func(time.Duration) Option = WithFenceRetention
var _ func(time.Duration) Option = WithMasterTimeout
var _ func(time.Duration) Option = WithMaxWait
var _ func(time.Duration) Option = WithMinHold
var _ func(time.Duration) Option = WithNodeTimeout
var _ func() Option = WithOtherLibraries
var _ func(string) Option = WithOwner
var _ func(int) Option = WithQuorum
var _ func(io.Reader) Option = WithRandom
var _ func() Option = WithReentrant
var _ func(time.Duration) Option = WithRejoinDelay
var _ func(time.Duration, time.Duration) Option = WithRetry
var _ func() Option = WithShared
var _ func(int) Option = WithSlots
var _ func() Option = WithStrict
var _ func(time.Duration) Option = WithTTL
var _ func(*Trace) Option = WithTrace
