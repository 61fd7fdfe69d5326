package report

import (
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/odds"
)

const ms = time.Millisecond

// gcPause is the history of the scenario gc-pause.
func gcPause(guarded bool) chaos.History {
	h := chaos.History{
		{At: 2 * ms, Actor: "1", Kind: chaos.Asked},
		{At: 4 * ms, Actor: "1", Kind: chaos.Acquired, Token: 33, Until: 398 * ms},
		{At: 5 * ms, Actor: "1", Kind: chaos.Read, Token: 33},
		{At: 6 * ms, Actor: "1", Kind: chaos.Began, Fault: "pause", Text: "is stopped (SIGSTOP): /proc says that it is in state T"},
		{At: 402 * ms, Kind: chaos.Said, Text: "the lease of 1 is over"},
		{At: 403 * ms, Actor: "2", Kind: chaos.Asked},
		{At: 407 * ms, Actor: "2", Kind: chaos.Acquired, Token: 34, Until: 801 * ms},
		{At: 408 * ms, Actor: "2", Kind: chaos.Read, Token: 34},
		{At: 409 * ms, Actor: "2", Kind: chaos.Wrote, Token: 34, Value: 1},
		{At: 410 * ms, Actor: "1", Kind: chaos.Ended, Fault: "pause", Text: "goes on (SIGCONT)"},
		{At: 412 * ms, Actor: "1", Kind: chaos.Wrote, Token: 33, Value: 1, Lost: true, Stale: true},
		{At: 414 * ms, Actor: "2", Kind: chaos.Left},
		{At: 415 * ms, Actor: "1", Kind: chaos.Left},
	}
	if guarded {
		h[10] = chaos.Event{At: 412 * ms, Actor: "1", Kind: chaos.Refused, Op: chaos.Wrote, Token: 33, Value: 1, Text: "stale fencing token: 33 is smaller than 34"}
	}
	return h
}

// clockJump has faults of clients and of a master that never end.
func clockJump() chaos.History {
	return chaos.History{
		{At: 1 * ms, Actor: "1", Kind: chaos.Began, Fault: "partition", Text: "is cut off from D, E: 2 connections are dead"},
		{At: 1 * ms, Actor: "2", Kind: chaos.Began, Fault: "partition", Text: "is cut off from A, B: 2 connections are dead"},
		{At: 3 * ms, Actor: "1", Kind: chaos.Asked},
		{At: 9 * ms, Actor: "1", Kind: chaos.Acquired, Token: 7, Until: 4005 * ms},
		{At: 10 * ms, Actor: "1", Kind: chaos.Read, Token: 7},
		{At: 12 * ms, Actor: "C", Kind: chaos.Began, Fault: "clock", Text: "its clock is stepped by +5s: TIME was 1796042077.114, and is 1796042082.115"},
		{At: 13 * ms, Actor: "2", Kind: chaos.Asked},
		{At: 21 * ms, Actor: "2", Kind: chaos.Acquired, Token: 8, Until: 4011 * ms},
		{At: 22 * ms, Actor: "2", Kind: chaos.Read, Token: 8},
		{At: 23 * ms, Actor: "2", Kind: chaos.Wrote, Token: 8, Value: 1},
		{At: 24 * ms, Actor: "1", Kind: chaos.Refused, Op: chaos.Wrote, Token: 7, Value: 1, Text: "stale fencing token: 7 is smaller than 8"},
		{At: 25 * ms, Actor: "3", Kind: chaos.Asked},
		{At: 31 * ms, Actor: "3", Kind: chaos.Denied, Text: "held by another client"},
	}
}

// longHistory has more events than a timeline shows.
func longHistory() chaos.History {
	h := chaos.History{{At: 1 * ms, Actor: "4", Kind: chaos.Began, Fault: "pause", Text: "is stopped for 913ms, before its read"}}
	for i := range 200 {
		at, who := time.Duration(2+4*i)*ms, fmt.Sprint(1+i%3)
		h = append(h,
			chaos.Event{At: at, Actor: who, Kind: chaos.Acquired, Token: 1},
			chaos.Event{At: at + ms, Actor: who, Kind: chaos.Wrote, Value: 200 - i, Lost: i == 120},
			chaos.Event{At: at + 2*ms, Actor: who, Kind: chaos.Left})
	}
	return h
}

var (
	fixtureSchemes = []string{"no-lock", "local-mutex", "setnx", "setnx-expire", "blind-del", "get-then-del", "single", "single-watchdog",
		"redlock-naive", "redlock", "redlock-watchdog", "redlock-one"}
	fixtureGuards = []chaos.Guard{chaos.NoGuard, chaos.GuardWrites, chaos.GuardReadsWrites, "cas"}
)

func fixtureTable() *odds.Table { return new(odds.Compute(odds.Defaults())) }

// largestRun returns a run of the largest size.
func largestRun() (Results, []Story) { return madeUpRun(33, 20) }

// madeUpRun returns a run with a story for each cell.
func madeUpRun(scenarioCount, faultCount int) (Results, []Story) {
	r := Results{
		Meta: Meta{Commit: "0123456789ab", Go: "go1.26.8", Redis: "redis-server 7.0.15", Nodes: "process", CPUs: 2,
			Started: time.Date(2026, 12, 1, 8, 0, 0, 0, time.UTC), DurationS: 183},
		Table: fixtureTable(),
		Run:   &Run{CPU: "Example CPU @ 2.10GHz", Command: "chaos run --nodes process"},
		Measures: []Measures{
			{Scheme: "single", AcquireP50MS: .11, AcquireP99MS: .42, AcquireN: 200, Down: grantedOf(20, 20, 0), FailoverMS: 812,
				Latency: []Latency{{RoundTripMS: 0, AcquireMS: sample(.11, .01)}, {RoundTripMS: 10, AcquireMS: sample(10.12, .1)}}, PairsPerS: sample(5000, 500)},
			{Scheme: "redlock", AcquireP50MS: .34, AcquireP99MS: 1.2, AcquireN: 200, Down: grantedOf(20, 20, 20, 20, 0)},
		},
	}
	scenarios := []string{"gc-pause", "gc-pause-before-write-of-2", "clock-jump", "oversell"}
	for i := len(scenarios); i < scenarioCount; i++ {
		scenarios = append(scenarios, fmt.Sprintf("scenario-number-%d", i+1))
	}
	var stories []Story
	for i, scenario := range scenarios {
		for j, scheme := range []string{"single", "redlock", "redlock-naive", "setnx", "no-lock"}[:2+i%4] {
			for k, guard := range fixtureGuards {
				verdict := chaos.Breaks
				if k > i%3 {
					verdict = chaos.Holds
				}
				c := Cell{World: "live", Scheme: scheme, Fault: scenario, Guard: guard, Workload: "counter", Runs: 1, Reached: 1, Available: 1,
					Expected: verdict, Verdict: verdict, Replay: fmt.Sprintf("make chaos NODES=process SCENARIO=%s SCHEME=%s GUARD=%s", scenario, scheme, guard)}
				h := gcPause(verdict == chaos.Holds)
				switch {
				case verdict == chaos.Breaks:
					c.Overlaps, c.Corruptions = 1, 1
				default:
					c.Overlaps, c.Refusals = 1, 1
				}
				switch i {
				case 2:
					h = clockJump()
				case 3:
					h = longHistory()
				}
				if i == 7 && j == 1 && k == 1 {
					c.Verdict, c.Reached = chaos.Inconclusive, 0
				}
				r.Cells = append(r.Cells, c)
				stories = append(stories, Story{c.Key(), "Kleppmann, \"Protecting a resource with a lock\"",
					"1 is stopped between its last check and its write, for longer than its lease", h, ""})
			}
		}
	}
	for i := range faultCount {
		for j, scheme := range fixtureSchemes {
			for k, guard := range fixtureGuards {
				verdict := chaos.Holds
				if (i+j)%4 > k {
					verdict = chaos.Breaks
				}
				c := Cell{World: "sim", Scheme: scheme, Fault: fmt.Sprintf("kind-of-fault-%d", i+1), Guard: guard, Workload: "any", Runs: 1500,
					Reached: 1400, Available: 1500, Expected: verdict, Verdict: verdict, Replay: "make search SCHEME=" + scheme}
				if verdict == chaos.Breaks {
					c.Faults, c.Corruptions, c.Replay = 1, 1, fmt.Sprintf("make replay PLAN='%s client-pause no-guard counter 2x1 4 1@7:pause,913ms'", scheme)
					stories = append(stories, Story{c.Key(), "", "a client, or two, stop for longer than the lease", gcPause(false), ""})
				}
				r.Cells = append(r.Cells, c)
			}
		}
	}
	return r, stories
}

// oldHolderFirst is the scenario in which a check of writes alone loses an update.
const oldHolderFirst = "gc-pause-before-write-of-2"

// comparisonRun returns a run with locks of several systems.
func comparisonRun() Results {
	r, _ := madeUpRun(0, 0)
	r.Cells, r.Table = nil, nil
	r.Locks = []Lock{
		{Name: "redsync", Like: []string{fiveMasters}, System: "redis", Servers: 5},
		{Name: "redislock", Like: []string{"single"}, System: "redis", Servers: 1},
		{Name: "rueidislock", Like: []string{"single"}, System: "redis", Servers: 1},
		{Name: "redisson", Like: []string{"single"}, System: "redis", Servers: 1},
		{Name: "etcd", Like: []string{fiveMasters}, System: "etcd", Version: "etcd 3.7.4", Servers: 3},
		{Name: "zookeeper", Like: []string{fiveMasters}, System: "zookeeper", Servers: 3},
		{Name: "postgres-row", Like: []string{"single"}, System: "postgres", Version: "PostgreSQL 15.18", Servers: 1},
		{Name: "postgres-advisory", Like: []string{"single"}, System: "postgres", Version: "PostgreSQL 15.18", Servers: 1},
	}
	acquire := map[string]float64{"etcd": 2.3, "zookeeper": 3.5, "postgres-row": .5}
	failover := map[string]float64{"etcd": 1204, "zookeeper": 1390, "redsync": 60}
	schemes := []string{noLock, "single", oneMaster, fiveMasters}
	for _, l := range r.Locks {
		schemes = append(schemes, l.Name)
		m := Measures{Scheme: l.Name, AcquireP50MS: acquire[l.Name], FailoverMS: failover[l.Name],
			Latency: []Latency{{RoundTripMS: 0, AcquireMS: sample(acquire[l.Name], .1)}, {RoundTripMS: 10, AcquireMS: sample(acquire[l.Name]+20, .2)}}}
		for down := range l.Servers + 1 {
			m.Down = append(m.Down, Availability{Granted: 5, Tried: 5})
			if 2*down > l.Servers || down == l.Servers {
				m.Down[down].Granted = 0
			}
		}
		r.Measures = append(r.Measures, m)
	}
	// The weakest guard with which each of the schemes holds; "" if it has not played the scenario.
	const free, token, version, no = chaos.NoGuard, chaos.GuardReadsWrites, chaos.GuardCAS, "impossible"
	for _, row := range []struct {
		fault, why string
		holds      []chaos.Guard
	}{
		{"gc-pause", "the lock has no lease", []chaos.Guard{"", token, token, token, version, version, version, version, token, token, token, no}},
		{"delayed-write", "the lock has no lease", []chaos.Guard{"", token, token, token, version, version, version, version, token, token, token, no}},
		{oldHolderFirst, "the lock has no lease", []chaos.Guard{"", token, token, token, version, version, version, version, token, token, token, no}},
		{"clock-jump", "", []chaos.Guard{"", token, token, token, version, version, free, free}},
		{"eviction", "", []chaos.Guard{"", token, token, token, version, version, version, version}},
		{"oversell", "", []chaos.Guard{version, token, token, token, version, version, version, version, token, token, token, free}},
		{"server-clock-jump", "a Go program has no clock that can jump", []chaos.Guard{"", token, token, token, version, version, version, version, no, free, token, free}},
		{"minority-down", "a single server has no minority", []chaos.Guard{"", no, no, free, version, no, no, no, free, free, no, no}},
		{"majority-down", "", []chaos.Guard{"", free, free, free, free, free, free, free, free, free, free, free}},
	} {
		for i, holds := range row.holds {
			for strength, guard := range fixtureGuards {
				if holds == "" || guard.UsesTokens() && slices.Contains([]string{"redsync", "redislock", "rueidislock", "redisson", "postgres-advisory"}, schemes[i]) {
					continue
				}
				c := Cell{World: Live, Scheme: schemes[i], Fault: row.fault, Guard: guard, Workload: "counter", Runs: 1, Verdict: chaos.Breaks, Overlaps: 1}
				if holds == no {
					c.Verdict, c.Expected, c.Why = chaos.Inconclusive, chaos.Inconclusive, row.why
				} else if strength >= slices.Index(fixtureGuards, holds) {
					c.Verdict = chaos.Holds
				}
				r.Cells = append(r.Cells, c)
			}
		}
	}
	return r
}

// savePage makes a page of a run, where a browser can open it.
func savePage(t *testing.T, r Results, stories []Story) (path string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "report.html")
	must(t, SaveHTML(path, r, stories, nil))
	return path
}
