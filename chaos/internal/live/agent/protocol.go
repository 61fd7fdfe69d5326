package agent

import (
	"errors"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/workload"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
)

// The harness and a client process exchange newline-delimited JSON over the process's standard
// input and output: first the setup and its reply, then one request and reply at a time.

// setup is the initial message that configures a client process.
type setup struct {
	Config
	Masters  []string // URLs
	Resource string   // URL
}

// A request asks the client to perform one step. Most fields apply only to the actions listed in
// their comments.
type request struct {
	Do      action
	Timeout time.Duration `json:",omitempty"` // how long the step may take
	// At is the breakpoint for acquire, extend, release, start workload and await breakpoint.
	At       chaos.Point    `json:",omitempty"`
	Base     chaos.Snapshot `json:",omitzero"`  // write, send write: the snapshot read earlier
	Value    int            `json:",omitempty"` // write, send write
	Step     time.Duration  `json:",omitempty"` // step clock
	Rate     float64        `json:",omitempty"` // set clock rate
	Times    int            `json:",omitempty"` // start workload, benchmark
	Callers  int            `json:",omitempty"` // benchmark: concurrent callers, one lock each
	Workload chaos.Workload `json:",omitempty"` // start workload
}

// An action identifies the type of a request.
type action string

const (
	doAcquire      action = "acquire"
	doContinue     action = "continue" // resume from a breakpoint
	doCheck        action = "check"
	doAwaitLoss    action = "await loss"
	doRead         action = "read"
	doWrite        action = "write"
	doSendWrite    action = "send write"  // write without waiting for the result
	doAwaitWrite   action = "await write" // wait for the result of send write
	doExtend       action = "extend"
	doRelease      action = "release"
	doStepClock    action = "step clock"
	doSetClockRate action = "set clock rate"
	doSuspendClock action = "suspend clock"
	doResumeClock  action = "resume clock"
	doBenchmark    action = "benchmark"

	doStartWorkload   action = "start workload"
	doAwaitBreakpoint action = "await breakpoint" // wait for the workload to hit a breakpoint
	doCheckWorkload   action = "check workload"   // return its error if it has finished
	doEndWorkload     action = "end workload"     // stop after the current iteration
	doAwaitWorkload   action = "await workload"   // wait for it to finish
)

// A reply is the result of a request. If At is set, the step is blocked at that breakpoint, and its
// result arrives in the reply to doContinue.
type reply struct {
	Grant     *chaos.Grant    `json:",omitempty"`
	At        chaos.Point     `json:",omitempty"`
	Remaining time.Duration   `json:",omitempty"`
	Lost      *chaos.Loss     `json:",omitempty"` // await loss: nil if no loss has been noticed
	Found     chaos.Snapshot  `json:",omitzero"`  // read, write, await write
	Writes    int             `json:",omitempty"` // await workload
	Took      []time.Duration `json:",omitempty"` // benchmark: acquire latencies, in order
	Elapsed   time.Duration   `json:",omitempty"` // benchmark: total time, including releases
	Proof     string          `json:",omitempty"` // step clock, set clock rate
	Err       *remoteError    `json:",omitempty"`
}

// A remoteError carries an error from the client process to the harness. Code keeps errors.Is
// working for the errors listed in codes.
type remoteError struct {
	Text string
	Code int `json:",omitempty"` // 1-based index into codes, or 0
}

var codes = []error{chaos.ErrStale, masters.ErrNoEffect, workload.ErrGaveUp}

func (e *remoteError) Error() string { return e.Text }

func (e *remoteError) Is(target error) bool { return e.Code > 0 && codes[e.Code-1] == target }

// withError returns a copy of r that carries err, which may be nil.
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

// failed returns a reply that carries only err. If err is nil, the reply indicates success.
func failed(err error) reply { return reply{}.withError(err) }
