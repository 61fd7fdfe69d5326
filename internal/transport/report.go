package transport

import (
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/internal/rejoin"
)

// A vote comes with its server's [rejoin.Report], which shows whether the server may have lost a
// lock. Reports take no round trip, and no command of their own unless the server may evict:
//
//   - A connection gets its report from the INFO that identifies the server, and keeps it for as
//     long as the worker keeps the connection, at most keepTime.
//   - Without a connection of its own, a worker identifies the server inside each script call. Once
//     per keepTime and server, that script reads all of INFO instead of one section.
//   - A server that may evict does so before any command, even the script call that votes. So the
//     script reads the count of evicted keys itself. No key is evicted while a script runs.

// askForReport extends the last argument of a script call, which selects the footer, if a request
// in part needs a report. For recent, see [worker.recentReports].
func (w *worker) askForReport(args []any, part []Call, recent *recentReports) {
	if !slices.ContainsFunc(part, func(c Call) bool { return c.Report }) {
		return
	}
	footers := &evictionFooters
	switch {
	case w.conn == nil:
		footers = &recent.footers
	case w.conn.identified && !w.conn.reports.fresh.MayEvict:
		return
	case !w.conn.identified && w.inspection.neverEvicts.Load():
		return
	}
	if last := &args[len(args)-1]; *last == "uptime" {
		*last = footers.uptime
	} else {
		*last = footers.time
	}
}

// reportFooters holds the two footer arguments of an acquire, extended by a request for a report.
// They are interface values, so that a script call does not allocate them.
type reportFooters struct{ time, uptime any }

func footersWith(suffix string) reportFooters {
	return reportFooters{"time" + suffix, "uptime" + suffix}
}

var evictionFooters = footersWith(" evictions")

// withEvictions removes the count of evicted keys from the script's output, and returns a report
// with that count. If the script has read no count, it returns both arguments unchanged.
func withEvictions(text string, report *rejoin.Report) (string, *rejoin.Report) {
	lines, last, _ := strings.CutLast(text, "\n")
	digits, found := strings.CutPrefix(last, "V")
	if !found {
		return text, report
	}
	if count, ok := parseNumber(digits); ok && report != nil {
		counted := *report
		counted.Evicted, counted.Cached = count, false
		report = &counted
	}
	return lines, report
}

// serverReports holds the result of one INFO command: fresh for the requests that it traveled with,
// and cached for later ones.
type serverReports struct{ fresh, cached rejoin.Report }

func parseReports(info string, sharded bool) serverReports {
	report := rejoin.Parse(info, sharded)
	reports := serverReports{report, report}
	reports.cached.Cached = true
	return reports
}

// recentReports holds the reports that scripts have returned in one period of keepTime. It is
// immutable, so a worker still has every report that its script call names as known.
type recentReports struct {
	since   time.Time
	reports []*rejoin.Report
	footers reportFooters
}

// noRecentReports makes the script return the report of any server.
var noRecentReports = &recentReports{footers: footersWith(" known")}

// recentReports returns the reports that a worker without a connection need not ask for again.
func (w *worker) recentReports() *recentReports {
	if recent := w.inspection.recent.Load(); recent != nil && w.lastAttempt.Sub(recent.since) < keepTime {
		return recent
	}
	return noRecentReports
}

// find returns the cached report of a server, or nil.
func (recent *recentReports) find(runID string) *rejoin.Report {
	if i := slices.IndexFunc(recent.reports, func(r *rejoin.Report) bool { return r.RunID == runID }); i >= 0 {
		return recent.reports[i]
	}
	return nil
}

// readIdentity parses the line with which scripts/identify.lua begins its reply. It returns the
// server and its report, which is nil if none was requested or INFO is refused.
func (w *worker) readIdentity(line string, recent *recentReports) (Server, *rejoin.Report) {
	runID, info, hasInfo := strings.Cut(line, " ")
	if !hasInfo {
		return serverOf(runID), recent.find(runID)
	}
	reports := parseReports(strings.ReplaceAll(info, "\t", "\n"), w.cluster != nil)
	w.remember(&reports.cached)
	return serverOf(runID), &reports.fresh
}

// remember adds a report to the recent ones. If two workers do so at once, one report is dropped,
// and a later script call reads it again.
func (w *worker) remember(report *rejoin.Report) {
	const idLength = 8 // as in scripts/identify.lua
	old := w.recentReports()
	if old.find(report.RunID) != nil {
		return
	}
	recent := &recentReports{since: old.since, reports: append(slices.Clip(old.reports), report)}
	if old == noRecentReports {
		recent.since = w.lastAttempt
	}
	var suffix strings.Builder
	if slices.ContainsFunc(recent.reports, func(r *rejoin.Report) bool { return r.MayEvict }) {
		suffix.WriteString(" evictions")
	}
	suffix.WriteString(" known")
	for _, r := range recent.reports {
		suffix.WriteString(" " + r.RunID[max(len(r.RunID)-idLength, 0):] + ",")
	}
	recent.footers = footersWith(suffix.String())
	w.inspection.recent.Store(recent)
}

// A CheckedReport is the report that a master has returned to a check, with the times of that
// exchange.
type CheckedReport struct {
	rejoin.Report
	Sent, Received time.Time
}

// TakeCheckedReport returns the report from the latest [Redis.ProbeScript], or nil if there is none
// or it has already been taken.
func (r *Redis) TakeCheckedReport() *CheckedReport { return r.inspection.checked.Swap(nil) }
