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

// retriesSuffix ends the owner of a mark whose run may be retried.
const retriesSuffix = " (with retries)"

// OwnerWithRetries returns the owner under which a caller with retries takes a mark.
func OwnerWithRetries(owner string) string {
	return strings.ToValidUTF8(owner[:min(len(owner), MaxOwnerLen-len(retriesSuffix))], "") + retriesSuffix
}

// RunnerWithRetries returns the caller's own name if value is a mark of an [OwnerWithRetries], and otherwise "".
func RunnerWithRetries(value string) string {
	if owner, ok := strings.CutSuffix(transport.Unsuffixed(OwnerOf(value)), retriesSuffix); ok {
		return owner
	}
	return ""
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

	// A job without retries has none of these fields.
	Retry   int       `json:"retry,omitzero"`    // 0 for a period's first run
	Retries int       `json:"retries,omitzero"`  // the most that the run's instance allows
	RetryAt time.Time `json:"retry_at,omitzero"` // when the next retry is due, if there is one
}

// HasRun reports whether r describes a run, rather than just a schedule or nothing.
func (r Run) HasRun() bool { return r.Result != "" && r.Result != Skipped }

// Compare orders records from the oldest to the newest, and those of one run from the least informed to the most. Under
// one token, a lower count of retries is newer, because its caller has taken the higher one back.
func (r Run) Compare(other Run) int {
	return cmp.Or(cmp.Compare(r.Token, other.Token), cmp.Compare(other.Retry, r.Retry), cmp.Compare(r.Result.rank(), other.Result.rank()))
}

// A Result is the state of a [Run].
type Result string

// These are the results, from the least informed to the most.
const (
	Skipped   Result = "skipped" // no run is known, and the record only announces the first
	Running   Result = "running"
	Abandoned Result = "abandoned" // the run has lost its lock without recording how it ended
	Failed    Result = "failed"
	Succeeded Result = "succeeded"
)

func (r Result) rank() int {
	return slices.Index([]Result{Skipped, Running, Abandoned, Failed, Succeeded}, r)
}

// Request returns the request that stores r as the record of the named job, for the given time.
func (r Run) Request(job string, life time.Duration) transport.Request {
	value, _ := json.Marshal(r) // fails only after the year 9999
	return transport.RecordRequest(RecordKey(job), string(value), r.Token, r.Result != Running, life)
}

// ParseRun returns the record that a master has under a [RecordKey], or the zero Run for any other value.
func ParseRun(value string) (r Run) {
	if value == "" || json.Unmarshal([]byte(value), &r) != nil || r.Result == "" || r.NextDue.IsZero() {
		return Run{}
	}
	return r
}

// LastRun returns the newest record among the masters' values, or the zero Run if there is none.
func LastRun(values []string) (last Run) {
	for _, value := range slices.Compact(slices.Clone(values)) { // they are usually all the same
		if r := ParseRun(value); r.Compare(last) > 0 {
			last = r
		}
	}
	return last
}
