package names

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	. "github.com/quorumlock/quorumlock/redlock/transport"
	"github.com/redis/go-redis/v9"
)

const _ = Ahead
const _ = Announcement

var _ Call
var _ *Request = new(Call).Request
var _ Reply = new(Call).Reply
var _ func() string = (*new(Call)).Counter
var _ func() int = (*new(Call)).PerBatch
var _ func(bool) Request = (*new(Call)).Release
var _ func() string = (*new(Call)).Waiters
var _ Cause

const _ = CauseBadCounter
const _ = CauseClosed
const _ = CauseCrossSlot
const _ = CauseNoPassword
const _ = CauseNoRights

var _ func(error) Cause = CauseOf
var _ func(string) Cause = CauseOfText

const _ = CauseOutOfMemory
const _ = CauseRefusesWrites
const _ = CauseReplica
const _ = CauseUnknown
const _ = CauseWrongPassword
const _ = CauseWrongType

var _ func(redis.UniversalClient, ...redis.UniversalClient) error = CheckClient
var _ func(string) string = CounterKey

const _ = CounterSuffix

var _ func(error) bool = DeniesKey
var _ func(error) bool = DeniesSelect

const _ = Done

var _ error = ErrUnmarked
var _ func(context.Context, redis.Pipeliner) error = Execute
var _ Gate

const _ = Gone
const _ = Grace

var _ func(string) uint16 = Hash

const _ = Held

var _ func(error) bool = IsAnswer
var _ func(string) bool = IsReservation
var _ func(string) bool = IsWaitersKey

const _ = KeptSuffix

var _ func(...string) string = KeyRules
var _ Kind
var _ bool = new(Kind).Shared
var _ bool = new(Kind).OnlySlot
var _ int16 = new(Kind).Slots
var _ int16 = new(Kind).Slot
var _ func() int = (*new(Kind)).PerBatch
var _ func(string) string = LastSharedKey
var _ func(Kind, string, string, bool) Request = LeaveRequest
var _ func(string, string) Request = LookRequest
var _ Marker
var _ func() string = (*new(Marker)).Value

const _ = MarkerKey

var _ Master
var _ func() string = (*new(Master)).Name
var _ func(Queue) = (*new(Master)).Serve
var _ Masters
var _ func(context.Context, int, Request) Reply = (*new(Masters)).Ask
var _ func() = (*new(Masters)).Close
var _ func(context.Context, time.Duration, int, func(int, Receiver)) []Reply = (*new(Masters)).Gather
var _ func(int) time.Duration = (*new(Masters)).Latency
var _ func() int = (*new(Masters)).Len
var _ func(int) string = (*new(Masters)).Name
var _ func(*Request, Receiver) = (*new(Masters)).Send
var _ func(int, *Request, Receiver) = (*new(Masters)).SendTo
var _ func(int, time.Time) = (*new(Masters)).SetTime
var _ func(clock.Reading) int64 = (*new(Masters)).Time
var _ func([]Master, clock.Clock) *Masters = NewMasters
var _ func(redis.UniversalClient, int) *Redis = NewRedis

const _ = NextSuffix

var _ func(Master, func(*Call), func(*Call)) Master = Observe
var _ Op
var _ func() string = (*new(Op)).String

const _ = OpAcquire
const _ = OpConfirm
const _ = OpExtend
const _ = OpLeave
const _ = OpLook
const _ = OpRelease
const _ = OpRepair
const _ = OpRevoke
const _ = OpSkip
const _ = OpWait

var _ func(string) (Readers, bool) = ParseReaders
var _ Queue
var _ func() = (*new(Queue)).Settle
var _ func() ([]Call, time.Duration) = (*new(Queue)).Take
var _ Reader
var _ string = new(Reader).Value
var _ time.Time = new(Reader).End
var _ bool = new(Reader).Marked
var _ Readers
var _ Token = new(Readers).Token
var _ time.Time = new(Readers).Gate
var _ []Reader = new(Readers).Entries
var _ func() string = (*new(Readers)).String
var _ func(int64, time.Duration, string) string = ReadingTicket
var _ func(string) bool = Reads
var _ Receiver
var _ func(int, Reply) = (*new(Receiver)).Receive
var _ func(string) string = Redact
var _ func(error) error = RedactError
var _ Redis
var _ func() redis.UniversalClient = (*new(Redis)).Client
var _ func() *redis.Options = (*new(Redis)).FixedAddress
var _ func() string = (*new(Redis)).Name
var _ func(string) = (*new(Redis)).NoteRunID
var _ func(context.Context, redis.Pipeliner, string) func() = (*new(Redis)).ProbeScript
var _ func() uint16 = (*new(Redis)).RunIDHash
var _ func(Queue) = (*new(Redis)).Serve
var _ func(Gate) = (*new(Redis)).SetGate
var _ func(context.Context, string, func(string)) = (*new(Redis)).Subscribe
var _ func(string) string = ReleaseChannel
var _ Reply
var _ Status = new(Reply).Status
var _ Token = new(Reply).Token
var _ string = new(Reply).Holder
var _ error = new(Reply).Err
var _ Marker = new(Reply).Marker
var _ Server = new(Reply).Server
var _ *Survey = new(Reply).Survey
var _ time.Duration = new(Reply).Quiet
var _ int64 = new(Reply).Time
var _ time.Duration = new(Reply).Uptime
var _ func() bool = (*new(Reply)).HandedOver
var _ Request
var _ Op = new(Request).Op
var _ bool = new(Request).AnySlot
var _ Kind = new(Request).Kind
var _ string = new(Request).Name
var _ string = new(Request).Value
var _ Token = new(Request).Token
var _ time.Duration = new(Request).TTL
var _ time.Duration = new(Request).Retention
var _ time.Duration = new(Request).Timeout
var _ bool = new(Request).Slow
var _ bool = new(Request).Uptime
var _ bool = new(Request).Wake
var _ bool = new(Request).Announce
var _ bool = new(Request).Yield
var _ bool = new(Request).Lapsed
var _ bool = new(Request).Short
var _ bool = new(Request).Joins
var _ bool = new(Request).Strict
var _ string = new(Request).Ticket
var _ time.Duration = new(Request).Keep
var _ Token = new(Request).Bound
var _ time.Duration = new(Request).MinUptime
var _ *atomic.Bool = new(Request).Unless
var _ func() string = (*new(Request)).Counter
var _ func() int = (*new(Request)).PerBatch
var _ func(bool) Request = (*new(Request)).Release
var _ func() string = (*new(Request)).Waiters
var _ func(string) time.Duration = ReservationOf

const _ = ReservedPrefix

var _ func(int64, time.Duration, string) string = ReservingTicket
var _ func(Kind, string, string, bool) Request = RevokeRequest

const _ = RevokedSuffix

var _ Server
var _ func() string = (*new(Server)).Value
var _ func(string) string = SharedCounterKey

const _ = SharedHolder

var _ func(string, int) string = SlotKey
var _ Status
var _ func() string = (*new(Status)).String
var _ Subscriber
var _ func(context.Context, string, func(string)) = (*new(Subscriber)).Subscribe
var _ Survey
var _ int16 = new(Survey).Offered
var _ []string = new(Survey).Holders
var _ func(int64, string) string = Ticket
var _ Token

const _ = Tolerance

var _ func(time.Duration) error = TooLate

const _ = UnknownLife

var _ func(string) string = Unsuffixed
var _ func(redis.UniversalClient) redis.UniversalClient = Unwrap
var _ func(Kind, string, string) Request = WaitRequest
var _ func(string) string = WaitersKey
var _ func(*redis.Client, time.Duration) *redis.Client = WithTimeout

const _ = Yielded
