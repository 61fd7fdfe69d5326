package chaos

import (
	"time"

	"github.com/quorumlock/quorumlock/redlock"
)

// A Backend executes the steps of a scenario, either on real processes or in the simulation.
//
// Methods that inject or clear a fault return a proof: a short, possibly empty description of the
// observed effect. They return an error if the fault had no effect or the backend does not support
// it.
type Backend interface {
	// Now returns the time since the start of the run, on the observer's clock.
	Now() time.Duration
	// Wait lets d elapse.
	Wait(d time.Duration) error
	// Client starts the client with the given number.
	Client(number int) (BackendClient, error)
	// Master returns the master with the given name, such as "A".
	Master(name string) (BackendMaster, error)
	// Leader returns the servers' leader, or the first master if the lock needs no leader.
	Leader() (name string, err error)
	// Group returns the Sentinel group, in a scenario that uses one.
	Group() (BackendGroup, error)
}

// A BackendMaster controls one of a [Backend]'s masters.
type BackendMaster interface {
	// Key returns the lock's state on this master.
	Key() (Key, error)

	// StepClock steps the master's wall clock by d.
	StepClock(d time.Duration) (proof string, err error)
	// Kill terminates the master as if by SIGKILL.
	Kill() (proof string, err error)
	// Start restarts a killed master with whatever data it persisted.
	Start() (proof string, err error)
	// PowerLoss discards any data not yet on disk and restarts the master.
	PowerLoss() (proof string, err error)
	// Hang makes the master unresponsive until Resume, when it answers all pending requests.
	Hang() (proof string, err error)
	// Resume undoes Hang.
	Resume() (proof string, err error)
	// SetCounter sets the lock's fencing counter.
	SetCounter(redlock.Token) error
	// Evict evicts the lock's key, and also its counter if the counter has an expiry.
	Evict() (proof string, err error)
	// Flush deletes all keys with FLUSHALL.
	Flush() (proof string, err error)
	// PauseReplication partitions the master from its replica.
	PauseReplication() (proof string, err error)
	// Failover kills the master and promotes its replica.
	Failover() (proof string, err error)
}

// A Key is the state of the lock on one master.
type Key struct {
	Held    bool
	Counter redlock.Token // fencing counter; 0 if there is none
}

// A BackendClient controls one of a [Backend]'s client processes.
type BackendClient interface {
	// Acquire tries to acquire the lock until the timeout elapses, making at least one attempt. If
	// at is not empty, Acquire pauses the process at that point and returns nil, and Continue
	// returns the result instead. An attempt that never reaches the point returns its result as
	// usual.
	Acquire(timeout time.Duration, at Point) (*Grant, error)
	// StartAcquire starts a single attempt in the background.
	StartAcquire() error
	// AwaitAcquire waits for the result of StartAcquire.
	AwaitAcquire() (*Grant, error)
	// Check returns the time left on the lease, according to the client.
	Check() (remaining time.Duration, err error)
	// AwaitLoss waits for the client to notice that it no longer holds the lock. It returns nil if
	// the timeout elapses first.
	AwaitLoss(timeout time.Duration) (*Loss, error)
	// Extend tries to extend the lease. The at argument works as it does for Acquire.
	Extend(at Point) (*Grant, error)
	// Release releases the lock, ignoring any error from the scheme. If at is not empty, it pauses
	// the process at that point.
	Release(at Point) error

	// Read and Write access the resource. If the guard refuses an operation, the error matches
	// ErrStale.
	Read() (Snapshot, error)
	Write(base Snapshot, value int) (Snapshot, error)
	// SendWrite sends a write that is held up in the network until DeliverWrite is called.
	SendWrite(base Snapshot, value int) (proof string, err error)
	// DeliverWrite delivers that write and returns its result.
	DeliverWrite() (Snapshot, error)

	// StartWorkload starts the given number of iterations of a workload, which finishes early if it
	// runs out of values. If at is not empty, the process is paused when it reaches that point.
	StartWorkload(kind Workload, times int, at Point) (proof string, err error)
	// WaitWorkload waits for the workload to finish and returns the number of acknowledged writes.
	WaitWorkload() (writes int, err error)

	// Die kills the process with SIGKILL.
	Die() (proof string, err error)
	// Stop pauses the process with SIGSTOP.
	Stop() (proof string, err error)
	// Continue resumes the process. It returns the result of the paused Acquire or Extend, or nil
	// if there is none.
	Continue() (*Grant, error)
	// Suspend emulates a machine suspend, during which the monotonic clock does not advance.
	Suspend(d time.Duration) (proof string, err error)

	// Partition drops all packets to and from the given masters.
	Partition(masters ...string) (proof string, err error)
	// Heal undoes Partition.
	Heal(masters ...string) (proof string, err error)
	// LoseReply drops the reply to the client's next request and breaks the connection.
	LoseReply(master string) (proof string, err error)
	// LostReply verifies that LoseReply took effect.
	LostReply(master string) (proof string, err error)

	// Delay delays every packet to and from the given masters by d.
	Delay(d time.Duration, masters ...string) (proof string, err error)

	// StepClock steps the wall clock only.
	StepClock(d time.Duration) (proof string, err error)
	// SetClockRate sets the rate of both the wall clock and the monotonic clock.
	SetClockRate(rate float64) (proof string, err error)
}

// A Grant is the result of an acquisition or extension, successful or not. All times are on the
// observer's clock.
type Grant struct {
	Granted bool
	Token   redlock.Token
	Share   Share
	Began   time.Duration // when the client started the call
	At      time.Duration // when the client received the result
	Until   time.Duration // lease expiry according to the client; 0 if it never expires
	Why     string        // reason for the failure, if not granted
	Quorum  bool          // failed because too few masters replied without an error
	Delayed bool          // failed, and a master had no vote yet; see redlock.RejoinError
	TooLate bool          // failed: no time was left when the grant or the extension arrived
}

// A Loss records when a client noticed that it no longer held the lock.
type Loss struct {
	At   time.Duration // on the observer's clock
	Late time.Duration // time since the lease expired, according to the client; 0 if unknown
	Why  string
}

// A Point is a breakpoint: a place between two of a client's steps where it can be paused.
type Point string

const (
	// FirstAnswer is after a quorum has granted the lock but before the client acts on the replies.
	FirstAnswer Point = "first-answer"
	// BeforeConfirm is before the client confirms its token with the quorum that granted the lock.
	BeforeConfirm Point = "before-confirm"
	// BeforeExtend is before an extension request reaches any master.
	BeforeExtend Point = "before-extend"
	// BeforeDelete is before the command that deletes the key.
	BeforeDelete Point = "before-delete"
	// BeforeWrite is after the client has acquired the lock and read the resource.
	BeforeWrite Point = "before-write"
)
