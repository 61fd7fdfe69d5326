//go:build long

package alerts

import (
	"fmt"
	"strings"
	"testing"
)

// The series have the names and labels that OpenTelemetry's Prometheus exporter gives to the metrics
// of otelredlock. A counter starts at 0, but a histogram has no series until its first event.
const (
	lost     = `redlock_lost_total{error_type="expired"}`
	stuck    = `redlock_stuck_total`
	noQuorum = `redlock_attempt_failures_total{error_type="no_quorum"}`
)

// releases names the series that counts releases with the given error type.
func releases(errorType string) string {
	return fmt.Sprintf(`redlock_hold_duration_seconds_count{error_type=%q}`, errorType)
}

// runs names the series that counts a job's runs with the given error type.
func runs(errorType string) string {
	return fmt.Sprintf(`redlock_job_duration_seconds_count{redlock_name="lock:report",error_type=%q}`, errorType)
}

// requests names the series that counts a process's requests to one master.
func requests(process string, master int, operation, outcome string) string {
	return fmt.Sprintf(`redlock_node_duration_seconds_count{job="shop",instance=%q,`+
		`redlock_node="%d",redlock_operation=%q,redlock_outcome=%q}`, process, master, operation, outcome)
}

// Each "unless" in the rules catches a failure that happens before Prometheus first scrapes the series,
// when increase has no earlier value to compare with. A series counts as new after a gap of more than
// 3 minutes, so one failed scrape does not repeat an old alert. A process that restarts and reaches
// exactly its old count within a shorter gap raises no new alert.
func TestAlertsFireOnceForEachNewFailure(t *testing.T) {
	alertOf := map[string]string{
		lost:                "LockLost",
		releases("expired"): "LockLost", // after FLUSHALL
		releases("lost"):    "LockLost", // after FLUSHALL, if another client has acquired the lock
		stuck:               "LockStuck",
		noQuorum:            "NoQuorum",
		runs("_OTHER"):      "JobFailed",
		runs("not_run"):     "JobFailed",
		runs("expired"):     "JobFailed",
		runs("held"):        "JobFailed",
	}
	tests := map[string]struct {
		values   string
		failedAt int // the first minute in which Prometheus sees the last failure
	}{
		"the first failure":                   {values: "0x9 1x30", failedAt: 10},
		"a later failure":                     {values: "1x19 2x30", failedAt: 20},
		"a failure before the first scrape":   {values: "_x10 1x30", failedAt: 10},
		"a failure during a failed scrape":    {values: "1x19 stale 2x30", failedAt: 21},
		"one failed scrape afterward":         {values: "0 1x18 stale 1x30", failedAt: 1},
		"a quick restart, and a lower count":  {values: "3x9 stale 1x30", failedAt: 11},
		"a slow restart, and the same count":  {values: "1x9 stale _x10 1x20", failedAt: 21},
		"a restart, and the same count later": {values: "1x9 stale 0 1x30", failedAt: 12},
		"a restart, and no further failure":   {values: "0 1x18 stale 0x30", failedAt: 1},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			var scenarios []scenario
			for series, alert := range alertOf {
				scenarios = append(scenarios, scenario{
					series: map[string]string{series: test.values},
					alerts: []string{fmt.Sprintf(`{alertname=%q}`, alert)},
					at:     test.failedAt, quietFrom: test.failedAt + 6,
				})
			}

			check(t, scenarios...)
		})
	}
}

// The first three failed acquisitions do not count. So a master that fails only acquisitions raises the
// alert after 14 minutes with one acquisition a minute, and may raise none with fewer than one every
// 3 minutes.
func TestAlertsNameEachFailingMaster(t *testing.T) {
	const first, second = `{alertname="MasterFailing",redlock_node="0"}`, `{alertname="MasterFailing",redlock_node="1"}`
	tests := map[string]scenario{
		"two masters freeze from minute 10 to 30": {
			series: map[string]string{
				requests("a", 0, "acquire", "granted"): "0+60x10 600x19 660+60x29",
				requests("a", 0, "acquire", "failed"):  "_x11 60+60x19 1200x29",
				requests("a", 1, "acquire", "granted"): "0+60x10 600x19 660+60x29",
				requests("a", 1, "acquire", "failed"):  "_x11 60+60x19 1200x29",
				requests("a", 2, "acquire", "granted"): "0+60x60",
			},
			alerts: []string{first, second}, at: 23, quietFrom: 35,
		},
		"one call every three minutes": {
			series: map[string]string{
				requests("a", 0, "acquire", "failed"):  "1x2 2x2 3x2 4x2 5x2 6x2",
				requests("a", 1, "acquire", "granted"): "1x2 2x2 3x2 4x2 5x2 6x2",
			},
			alerts: []string{first}, at: 14, quietFrom: 25,
		},
		"no process lives for ten minutes": {
			series: map[string]string{
				requests("a", 0, "acquire", "failed"): "60+60x6 stale",
				requests("b", 0, "acquire", "failed"): "_x7 60+60x6 stale",
			},
			alerts: []string{first}, at: 12, quietFrom: 20,
		},
		"a master without free memory answers many extensions": {
			series: map[string]string{
				requests("a", 0, "acquire", "failed"):  "1+1x20",
				requests("a", 0, "extend", "refused"):  "60+60x20",
				requests("a", 0, "release", "refused"): "1+1x20",
			},
			alerts: []string{first}, at: 14, quietFrom: 26,
		},
		"a leader only extends": {
			series: map[string]string{requests("a", 0, "extend", "failed"): "18+18x20"},
			alerts: []string{first}, at: 12, quietFrom: 26,
		},
		"a master without free memory answers only releases": {
			series: map[string]string{
				requests("a", 0, "acquire", "failed"):  "60+60x20",
				requests("a", 0, "release", "refused"): "60+60x20",
			},
			alerts: []string{first}, at: 12, quietFrom: 26,
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) { check(t, test) })
	}
}

func TestAlertsIgnoreHarmlessFailures(t *testing.T) {
	tests := map[string]map[string]string{
		"a timeout every minute": {
			requests("a", 0, "acquire", "granted"): "0+9x60",
			requests("a", 0, "acquire", "failed"):  "_ 1+1x59",
		},
		"a timeout in a service that is otherwise idle": {
			requests("a", 0, "acquire", "failed"): "1x19 2x40",
		},
		"an idle process has only timeouts, and a busy one has none": {
			requests("a", 0, "acquire", "granted"): "0+60x60",
			requests("b", 0, "acquire", "failed"):  "0+1x60",
		},
		"a rare operation fails every time": {
			requests("a", 0, "acquire", "granted"): "0+60x60",
			requests("a", 0, "extend", "failed"):   "1x2 2x2 3x2 4x2 5x2 6x2 7x40",
		},
		"the only four acquisitions of a leader time out": {
			requests("a", 0, "extend", "granted"): "0+18x60",
			requests("a", 0, "acquire", "failed"): "0x9 1x3 2x3 3x3 4x38",
		},
		"increase extrapolates three failures, because its range begins between two samples": {
			requests("a", 0, "extend", "granted"): "0+18x60",
			requests("a", 0, "acquire", "failed"): strings.Repeat("1 _ ", 10) + "2 _ 2 _ 3 _ 3 _ 4 _ 4 _ 5 _ 5 _ 6x24",
		},
		"canceled calls": {
			`redlock_attempt_failures_total{error_type="_OTHER"}`: "0+60x60",
			noQuorum: "0x60",
		},
		"contention": {
			`redlock_attempt_failures_total{error_type="held"}`: "0+60x60",
			requests("a", 0, "acquire", "refused"):              "0+60x60",
			releases(""):                                        "0+6x60",
		},
		"a job that succeeds": {
			runs(""): "_x10 1+1x49",
		},
		"releases during a short outage": {
			releases("no_quorum"): "_x10 3x9 6x40",
		},
		"each master in turn is down or rejoining for five minutes": {
			requests("a", 0, "acquire", "granted"): "0+60x10 600x4 660+60x44",
			requests("a", 0, "acquire", "failed"):  "_x11 60+60x4 300x44",
			requests("a", 1, "acquire", "granted"): "0+60x15 900x4 960+60x39",
			requests("a", 1, "acquire", "failed"):  "_x16 60+60x4 300x39",
			requests("a", 2, "acquire", "granted"): "0+60x20 1200x4 1260+60x34",
			requests("a", 2, "acquire", "failed"):  "_x21 60+60x4 300x34",
		},
		"the only traffic falls into five minutes of downtime": {
			requests("a", 0, "acquire", "failed"): "1x10 60+60x4 300x44",
		},
	}
	for name, series := range tests {
		t.Run(name, func(t *testing.T) { check(t, scenario{series: series}) })
	}
}
