package transport

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/rejoin"
)

// An Admission decides whether a batch may be sent to a master. If it returns an error, every
// request in the batch fails with that error. It may block until ctx is done.
type Admission func(ctx context.Context) error

// A Witness is called after each batch that a master answers, so that it can detect changes to the
// master. It must not block.
type Witness func(Answer)

// An Answer tells a [Witness] what a batch revealed about its master.
type Answer struct {
	// Name is the name of a lock in the batch; if Suspect is true, one that received the suspicious
	// error.
	Name string

	// Server is the server that answered, or the zero value if the go-redis client may use several.
	Server Server

	// Suspect is true if a request failed in a way that suggests the master is unsuitable for
	// locking.
	Suspect bool
}

// An inspection holds the results of checking a master, along with the callbacks through which the
// checks admit and observe batches. The client inspects each master at startup and again
// whenever it appears to have changed.
type inspection struct {
	// admission is the function passed to [Redis.SetAdmission], or nil.
	admission atomic.Pointer[Admission]

	// witness is the function passed to [Redis.SetWitness], or nil.
	witness atomic.Pointer[Witness]

	// lookUp wraps the function passed to [Redis.SetLookUp], or is nil.
	lookUp atomic.Pointer[sharedLookUp]

	// target is the server that the master's host name points to. It is nil until [Redis.Follow] is
	// called.
	target atomic.Pointer[target]

	// lacksScript is true if the server may not have cached the script, in which case the next
	// batch sends the source instead of the hash.
	lacksScript atomic.Bool

	// standalone is the mode that a check or a connection found last. It is false until then.
	standalone atomic.Bool

	// refusesCombined is true once the server has answered a combined call with CROSSSLOT.
	refusesCombined atomic.Bool

	// runID is the hash that [Redis.RunIDHash] returns.
	runID atomic.Uint32

	// neverEvicts is true if the last check or connection found no eviction policy. A connection's
	// first batch travels with its INFO, so it relies on this.
	neverEvicts atomic.Bool

	// checked is the result of [Redis.TakeCheckedReport].
	checked atomic.Pointer[CheckedReport]

	// recent is nil unless a worker without a connection has received a report.
	recent atomic.Pointer[recentReports]
}

// SetAdmission sets the function that must approve each subsequent batch before it is sent.
func (r *Redis) SetAdmission(admission Admission) { r.inspection.admission.Store(&admission) }

// SetWitness sets the function to which subsequent batches are reported.
func (r *Redis) SetWitness(witness Witness) { r.inspection.witness.Store(&witness) }

// notifyWitness reports a batch to the witness unless its first call found no usable connection, as
// defined by [noConnection].
func (r *Redis) notifyWitness(batch []Call) {
	witness := r.inspection.witness.Load()
	if witness == nil || noConnection(batch[0].Reply.Err) {
		return
	}
	answer := Answer{Name: batch[0].Name}
	if r.single != nil {
		answer.Server = batch[0].Reply.Server
	}
	for i := range batch {
		if err := batch[i].Reply.Err; err != nil && suggestsUnfit(err) {
			answer.Name, answer.Suspect = batch[i].Name, true
		}
	}
	(*witness)(answer)
}

// admit returns an error if batches must not be sent to the master.
func (r *Redis) admit(ctx context.Context) error {
	if admission := r.inspection.admission.Load(); admission != nil && r.refusal == nil {
		return (*admission)(ctx)
	}
	return r.refusal
}

// ProbeScript adds commands to pipe that find out how the next batch must call the script: whether
// the server has cached it, whether the server is standalone, and whether it may evict. They only
// read the given key. One of them is a full INFO, whose reply the caller may read too.
//
// The caller must call note after executing the pipeline. If the server refused the script, the
// next batch sends its source instead of its hash, saving a round trip. If the server is standalone,
// that batch already combines its requests in one script call.
func (r *Redis) ProbeScript(ctx context.Context, pipe redis.Pipeliner, key string) (info *redis.StringCmd, note func()) {
	probe := pipe.EvalSha(ctx, scriptHash, []string{key})
	info, sent := pipe.Info(ctx), time.Now()
	return info, func() {
		if info.Val() != "" {
			r.dials.note(sent, nil) // the master may die before its first batch
		}
		r.inspection.lacksScript.Store(IsAnswer(probe.Err()))
		if !noConnection(info.Err()) {
			r.inspection.standalone.Store(isStandalone(info.Val()))
			report := rejoin.Parse(info.Val(), r.cluster != nil)
			r.inspection.neverEvicts.Store(!report.MayEvict)
			if info.Val() != "" {
				r.inspection.checked.Store(&CheckedReport{report, sent, time.Now()})
			}
		}
	}
}
