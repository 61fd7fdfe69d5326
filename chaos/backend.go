package chaos

import (
	"time"

	"github.com/quorumlock/quorumlock/redlock"
)

// A Backend carries out the steps of a scenario, on real processes or in the simulation.
//
// Methods that inject or end a fault return a short proof of its effect, which may be empty. They return an error if the fault had no
// effect, or if the backend does not support it.
type Backend interface {
	Now() time.Duration // since the start of the run, by the observer's clock
	Wait(d time.Duration) error
	Client(number int) (BackendClient, error) // starts the client
	Master(name string) (BackendMaster, error)
	Leader() (name string, err error) // of the servers; the first master if the lock needs no leader
	Group() (BackendGroup, error)     // of a scenario with Sentinel
}

// A BackendMaster is a master of a [Backend].
type BackendMaster interface {
	Key() (Key, error) // of the lock

	StepClock(d time.Duration) (proof string, err error)
	Kill() (proof string, err error)
	Start() (proof string, err error)     // after Kill, with the data that its persistence has kept
	PowerLoss() (proof string, err error) // loses what is not on disk, and restarts the master
	Hang() (proof string, err error)      // the master replies to nothing until Resume, and then to everything
	Resume() (proof string, err error)
	SetCounter(redlock.Token) error
	Evict() (proof string, err error) // evicts the lock's key, and its counter if that expires
	PauseReplication() (proof string, err error)
	Failover() (proof string, err error) // kills the master, and its replica takes its place
}

// Key is what a master has of the lock.
type Key struct {
	Held    bool
	Counter redlock.Token // its fencing counter, 0 if there is none
}

// A BackendClient is a client process of a [Backend].
type BackendClient interface {
	// Acquire tries to take the lock until the timeout has passed, and at least once. If at is not empty, it stops the process at that
	// point and returns nil. Continue then returns the result.
	Acquire(timeout time.Duration, at Point) (*Grant, error)
	StartAcquire() error                         // makes one attempt beside the next steps
	AwaitAcquire() (*Grant, error)               // returns its result
	Check() (remaining time.Duration, err error) // of the lease, by the client's account
	// AwaitLoss waits until the client notices that it has lost the lock. It returns nil if the timeout passes first.
	AwaitLoss(timeout time.Duration) (*Loss, error)
	// Extend tries to extend the lease. It treats at like Acquire.
	Extend(at Point) (*Grant, error)
	// Release ignores an error of the scheme. If at is not empty, it stops the process at that point.
	Release(at Point) error

	// If the guard refuses an operation, its error matches ErrStale.
	Read() (Snapshot, error)
	Write(base Snapshot, value int) (Snapshot, error)
	SendWrite(base Snapshot, value int) (proof string, err error) // the network holds the write until DeliverWrite
	DeliverWrite() (Snapshot, error)

	// StartWorkload starts so many iterations of a workload, which ends early if it has no next value. If at is not empty, it stops the
	// process when the workload reaches that point.
	StartWorkload(kind Workload, times int, at Point) (proof string, err error)
	WaitWorkload() (writes int, err error) // returns the number of acknowledged writes

	Die() (proof string, err error)                    // by SIGKILL
	Stop() (proof string, err error)                   // by SIGSTOP
	Continue() (*Grant, error)                         // returns the result of an Acquire or Extend that was stopped, otherwise nil
	Suspend(d time.Duration) (proof string, err error) // like a machine, whose monotonic clock stands still

	Partition(masters ...string) (proof string, err error) // loses all packets in both directions
	Heal(masters ...string) (proof string, err error)      // ends Partition
	LoseReply(master string) (proof string, err error)     // to the client's next request, and the connection with it
	LostReply(master string) (proof string, err error)     // proves LoseReply

	Delay(d time.Duration, masters ...string) (proof string, err error) // each packet, in both directions

	StepClock(d time.Duration) (proof string, err error) // only the wall clock
	SetClockRate(rate float64) (proof string, err error) // of both clocks
}

// A Grant is the result of an acquire or an extension.
type Grant struct {
	Granted bool
	Token   redlock.Token
	Share   Share
	Began   time.Duration // when the client began to acquire, by the observer's clock
	At      time.Duration // when the client got the result, by the observer's clock
	Until   time.Duration // the end of the lease by the client's account, on the observer's clock; 0 if it does not expire
	Why     string        // not granted
	Quorum  bool          // not granted, because too few masters replied
	TooLate bool          // not granted, although the lock reported a successful extension, because no time remained
}

// A Loss is the moment at which a client notices that it has lost the lock.
type Loss struct {
	At   time.Duration // by the observer's clock
	Late time.Duration // after the end of the lease by the client's account; 0 if that is not known
	Why  string
}

// Point is a place between two steps of a client.
type Point string

const (
	FirstAnswer   Point = "first-answer"   // all masters have replied, and the client has not read the replies
	BeforeConfirm Point = "before-confirm" // before the client confirms the token on the quorum that has granted the lock
	BeforeExtend  Point = "before-extend"  // before a master has the request to extend the lease
	BeforeDelete  Point = "before-delete"  // before the command that deletes the key
	BeforeWrite   Point = "before-write"   // the client has the lock and has read the resource
)
