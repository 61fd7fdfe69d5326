package keyspace

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/internal/transport"
)

// A scheduled job has two kinds of keys beside its lock: a mark for each period, and the record of its last
// run. Releases that run side by side must agree on both.

// MarkName returns the name of the lock that marks a job's period as taken.
func MarkName(job string, due time.Time) string { return job + "@" + due.UTC().Format(time.RFC3339) }

// JobOfMark reports whether name is a [MarkName], and if so, of which job.
func JobOfMark(name string) (job string, ok bool) {
	job, suffix, found := strings.CutLast(name, "@")
	if !found {
		return "", false
	}
	due, err := time.Parse(time.RFC3339, suffix)
	return job, err == nil && MarkName(job, due) == name
}

// SkippedOwner is the owner of a mark that was taken without a run, as in a first deployment.
const SkippedOwner = "no instance (skipped)"

// IsSkipped reports whether value is a released mark of [SkippedOwner].
func IsSkipped(value string) bool {
	return strings.HasSuffix(value, " "+SkippedOwner+transport.KeptSuffix)
}

// RecordKey returns the key that holds a job's last [Run].
func RecordKey(job string) string { return job + "@last-run" }

// A Run is the record of one run of a job, which the masters store as JSON. It lacks the job's error, because
// that could contain a secret.
type Run struct {
	Token    transport.Token `json:"token"` // of the job's lock; the masters expect it first
	Result   Result          `json:"result"`
	Owner    string          `json:"owner"`
	Schedule string          `json:"schedule"`
	Due      time.Time       `json:"due"`
	NextDue  time.Time       `json:"next_due"`
	Started  time.Time       `json:"started"` // on the masters' clocks
	TookMS   int64           `json:"took_ms"`
}

// A Result is the state of a [Run].
type Result string

// These are the results, from the least informed to the most.
const (
	Running   Result = "running"
	Abandoned Result = "abandoned" // the run has lost its lock without recording how it ended
	Failed    Result = "failed"
	Succeeded Result = "succeeded"
)

func (r Result) rank() int { return slices.Index([]Result{Running, Abandoned, Failed, Succeeded}, r) }

// Request returns the request that stores r as the record of the named job, for the given time.
func (r Run) Request(job string, life time.Duration) transport.Request {
	value, _ := json.Marshal(r) // fails only after the year 9999
	return transport.RecordRequest(RecordKey(job), string(value), r.Token, r.Result != Running, life)
}

// LastRun returns the most recent record among the values that the masters have under a [RecordKey], or the
// zero Run if there is none.
func LastRun(values []string) (last Run) {
	for _, value := range slices.Compact(slices.Clone(values)) { // they are usually all the same
		var r Run
		if value == "" || json.Unmarshal([]byte(value), &r) != nil || r.Result == "" || r.NextDue.IsZero() {
			continue
		}
		if cmp.Or(cmp.Compare(r.Token, last.Token), cmp.Compare(r.Result.rank(), last.Result.rank())) > 0 {
			last = r
		}
	}
	return last
}
