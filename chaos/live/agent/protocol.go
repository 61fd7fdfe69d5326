package agent

import (
	"errors"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/scenarios/workload"
)

// The harness and a client process exchange lines of JSON over the standard input and output of the process: first the setup
// and its reply, then one request and one reply at a time.

// setup describes the client to its process.
type setup struct {
	Config
	Masters  []string // URLs
	Resource string   // URL
}

// request asks the client for one step.
type request struct {
	Do       action
	Timeout  time.Duration  `json:",omitempty"` // how long the step may take
	At       chaos.Point    `json:",omitempty"` // acquire, extend, release, start workload, await breakpoint: the breakpoint to wait at
	Base     chaos.Snapshot `json:",omitzero"`  // write, send write: the value that the client has read
	Value    int            `json:",omitempty"` // write, send write
	Step     time.Duration  `json:",omitempty"` // step clock
	Rate     float64        `json:",omitempty"` // set clock rate
	Times    int            `json:",omitempty"` // start workload, benchmark
	Callers  int            `json:",omitempty"` // benchmark: how many acquire at once, each a lock of its own
	Workload chaos.Workload `json:",omitempty"` // start workload
}

// action is the kind of a request.
type action string

const (
	doAcquire      action = "acquire"
	doContinue     action = "continue" // from a breakpoint
	doCheck        action = "check"
	doAwaitLoss    action = "await loss"
	doRead         action = "read"
	doWrite        action = "write"
	doSendWrite    action = "send write"  // without waiting for its result
	doAwaitWrite   action = "await write" // for the result of send write
	doExtend       action = "extend"
	doRelease      action = "release"
	doStepClock    action = "step clock"
	doSetClockRate action = "set clock rate"
	doBenchmark    action = "benchmark"

	doStartWorkload action = "start workload"
	doAwaitBreak    action = "await breakpoint" // until the workload waits there
	doCheckWorkload action = "check workload"   // returns its error if it has ended
	doEndWorkload   action = "end workload"     // after the current iteration
	doAwaitWorkload action = "await workload"   // until its end
)

// reply is the result of a request.
type reply struct {
	Grant     *chaos.Grant    `json:",omitempty"`
	At        chaos.Point     `json:",omitempty"` // the step waits at this breakpoint; the reply to continue has its result
	Remaining time.Duration   `json:",omitempty"`
	Lost      *chaos.Loss     `json:",omitempty"` // await loss: nil if the client still considers its lock valid
	Found     chaos.Snapshot  `json:",omitzero"`  // read, write, await write
	Writes    int             `json:",omitempty"` // await workload
	Took      []time.Duration `json:",omitempty"` // benchmark: each acquire, in order
	Elapsed   time.Duration   `json:",omitempty"` // benchmark: all of it, with the releases
	Proof     string          `json:",omitempty"` // of a clock fault
	Err       *remoteError    `json:",omitempty"`
}

// remoteError carries an error from the client process to the harness. Code keeps errors.Is working for the errors in codes.
type remoteError struct {
	Text string
	Code int `json:",omitempty"` // 0, or the position in codes counted from 1
}

var codes = []error{chaos.ErrStale, masters.ErrNoEffect, workload.ErrGaveUp}

func (e *remoteError) Error() string { return e.Text }

func (e *remoteError) Is(target error) bool { return e.Code > 0 && codes[e.Code-1] == target }

// withError returns the reply with an error, if there is one.
func (r reply) withError(err error) reply {
	if err == nil {
		return r
	}
	r.Err = &remoteError{Text: err.Error()}
	for i, known := range codes {
		if errors.Is(err, known) {
			r.Err.Code = i + 1
		}
	}
	return r
}

func failed(err error) reply { return reply{}.withError(err) }
