package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/quorumlock/quorumlock/quorum"
	"github.com/quorumlock/quorumlock/redlock"
)

// A finding is a single problem as printed by doctor.
type finding struct {
	Code     redlock.FindingCode `json:"code"`
	Severity redlock.Severity    `json:"severity"`
	Text     string              `json:"text"`
	Advice   string              `json:"advice,omitempty"`
}

// A masterReport is the part of a report that describes one master.
type masterReport struct {
	Master          string    `json:"node"`
	Reachable       bool      `json:"reachable"`
	Version         string    `json:"version"`
	RunID           string    `json:"run_id"`
	Role            string    `json:"role"`
	MaxmemoryPolicy string    `json:"maxmemory_policy"`
	AppendOnly      string    `json:"appendonly"`
	AppendFsync     string    `json:"appendfsync"`
	ClockOffsetMS   float64   `json:"clock_offset_ms"`
	RoundTripMS     float64   `json:"round_trip_ms"`
	UptimeS         float64   `json:"uptime_s"`
	Findings        []finding `json:"findings"`

	// For a Sentinel group, these are its current master, and what each Sentinel reports.
	Address   string            `json:"address,omitempty"`
	Sentinels map[string]string `json:"sentinels,omitempty"`

	health redlock.MasterHealth
}

// A report is the output of redlock doctor, covering all masters.
type report struct {
	// Verdict is "fine", "warnings", "unfit", "no quorum" or "do not begin".
	Verdict  string         `json:"verdict"`
	Summary  string         `json:"summary"`
	Quorum   int            `json:"quorum"`
	Survives *tolerance     `json:"survives,omitempty"` // nil if a master is unfit
	Findings []finding      `json:"findings"`           // about the masters as a whole
	Masters  []masterReport `json:"masters"`
	Change   *changeReport  `json:"change,omitempty"`
	Notes    []string       `json:"notes,omitempty"` // no effect on the verdict or exit status
	status   int
}

// These are the summaries of a report without problems.
const (
	summaryFine      = "the masters are fine"
	summaryUnchecked = "locks can be acquired; see the notes for what could not be checked"
)

// A tolerance gives the number of masters that may fail simultaneously.
type tolerance struct {
	// Down is how many masters may be down while locks are still granted.
	Down int `json:"down"`
	// Faulty is how many masters may lose data or have a wrong clock without a lock getting a
	// second holder.
	Faulty int `json:"faulty"`
}

// toleranceOf returns the tolerance of n masters with a quorum of need. At least one of the masters
// that two quorums share must be correct.
func toleranceOf(n, need int) *tolerance {
	return &tolerance{Down: n - need, Faulty: quorum.Intersection(n, need, need) - 1}
}

// newReport builds a report from the results of [redlock.Client.Check]. need is the quorum.
func newReport(health redlock.Health, err error, need int) report {
	r := report{
		Quorum:   need,
		Survives: toleranceOf(len(health.Masters), need),
		Findings: groupFindings(health),
	}
	warns := slices.ContainsFunc(r.Findings, func(f finding) bool { return f.Severity == redlock.Warning })
	unavailable := 0
	n := len(health.Masters)
	for _, h := range health.Masters {
		m := masterReport{
			Master:          h.Node,
			Reachable:       h.Reachable,
			Version:         h.Version,
			RunID:           h.RunID,
			Role:            h.Role,
			MaxmemoryPolicy: h.MaxmemoryPolicy,
			AppendOnly:      h.AppendOnly,
			AppendFsync:     h.AppendFsync,
			ClockOffsetMS:   milliseconds(h.ClockOffset),
			RoundTripMS:     milliseconds(h.RoundTrip),
			UptimeS:         h.Uptime.Seconds(),
			Findings:        masterFindings(h, n == 1),
			Address:         h.Address,
			Sentinels:       h.Sentinels,
			health:          h,
		}
		switch m.worst() {
		case redlock.Unavailable:
			unavailable++
		case redlock.Warning:
			warns = true
		}
		r.Masters = append(r.Masters, m)
	}
	missing := fmt.Sprintf("%d of %d masters are unavailable", unavailable, n)
	if unavailable == 1 {
		missing = fmt.Sprintf("1 of %d masters is unavailable", n)
	}
	hasNotes := slices.ContainsFunc(r.Masters, func(m masterReport) bool { return m.has(severityNote) })
	switch {
	case errors.Is(err, redlock.ErrNoQuorum):
		r.Verdict, r.status = "no quorum", exitCritical
		r.Summary = fmt.Sprintf("no lock can be acquired: %s, and a lock needs %d", missing, need)
		hasBadKey := func(h redlock.MasterHealth) bool { return hasFinding(h, redlock.FindingBadKey) }
		if slices.ContainsFunc(health.Masters, hasBadKey) {
			r.Summary = fmt.Sprintf("a lock named by --key cannot be acquired: %s for that lock (quorum %d)", missing, need)
		}
	case err != nil:
		r.Verdict, r.status = "unfit", exitCritical
		r.Survives = nil
		r.Summary = "fix the problems marked unfit before using these masters"
		if usable := r.usable(); usable >= need {
			r.Summary = fmt.Sprintf("fix the problems marked unfit; until then, only %d of %d masters can vote, and a lock needs %d",
				usable, n, need)
		}
	case slices.ContainsFunc(health.Findings, isOtherList):
		r.Verdict, r.status = "warnings", exitWarning
		r.Summary = "another client uses a lock with different masters or a different quorum: do not use that lock with these masters"
	case unavailable > 0:
		r.Verdict, r.status = "warnings", exitWarning
		r.Summary = "locks can be acquired, but " + missing
	case warns:
		r.Verdict, r.status = "warnings", exitWarning
		r.Summary = "locks can be acquired, but there are warnings"
	case r.hasGroup():
		r.Verdict, r.Summary = "fine", "doctor found no problems, but only stopping the master proves that failover works"
		if hasNotes {
			r.Summary += "; see the notes for what could not be checked"
		}
	case hasNotes:
		r.Verdict, r.Summary = "fine", summaryUnchecked
	default:
		r.Verdict, r.Summary = "fine", summaryFine
	}
	return r
}

// hasGroup reports whether any master is a Sentinel group. A client cannot verify everything that a
// failover depends on, such as the user a replica will authenticate as with the new master.
func (r *report) hasGroup() bool {
	return slices.ContainsFunc(r.Masters, func(m masterReport) bool { return m.Sentinels != nil })
}

// usable returns the number of masters that a newly started client would count toward a quorum.
func (r *report) usable() (n int) {
	for _, m := range r.Masters {
		if slices.ContainsFunc(m.Findings, func(f finding) bool { return f.Code.FaultsList() }) {
			return 0
		}
		if len(m.health.Errors) == 0 {
			n++
		}
	}
	return n
}

func milliseconds(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

// severities lists the severities from most to least severe.
var severities = []redlock.Severity{redlock.Unfit, redlock.Unavailable, redlock.Warning, severityNote}

// worst returns the highest severity among the master's findings, or "" if there are none.
func (m *masterReport) worst() redlock.Severity {
	for _, severity := range severities {
		if m.has(severity) {
			return severity
		}
	}
	return ""
}

// print writes the report to w as text or JSON.
func (r *report) print(w io.Writer, asJSON bool) error {
	if asJSON {
		return printJSON(w, r)
	}
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "MASTER\tVERSION\tROLE\tCLOCK\tROUND TRIP\tUPTIME\tPERSISTENCE\tEVICTION\tSTATE")
	for _, m := range r.Masters {
		fmt.Fprintln(t, strings.Join(m.row(), "\t"))
	}
	if err := t.Flush(); err != nil {
		return err
	}
	for _, m := range r.Masters {
		if m.Sentinels != nil {
			fmt.Fprintf(w, "\n%s: the master is %s\n", m.Master, cmp.Or(m.Address, "unknown"))
		}
		for _, addr := range slices.Sorted(maps.Keys(m.Sentinels)) {
			fmt.Fprintf(w, "  Sentinel %s %s\n", addr, m.Sentinels[addr])
		}
	}
	if s := r.Survives; s != nil {
		fmt.Fprintf(w, "\na quorum of %d of %d masters survives %d down, and %d faulty (lost data or a wrong clock)\n",
			r.Quorum, len(r.Masters), s.Down, s.Faulty)
		if r.Quorum < len(r.Masters) {
			// A second client can succeed only if a quorum of masters has lost the lock.
			fmt.Fprintf(w, "that is the worst case, with a lock held on only %d masters; one held on all %d stays exclusive with %d faulty\n",
				r.Quorum, len(r.Masters), r.Quorum-1)
		}
	}
	r.printFindings(w)
	if r.Change != nil {
		r.Change.print(w)
	}
	for _, text := range r.Notes {
		fmt.Fprintf(w, "\nnote: %s\n", text)
	}
	_, err := fmt.Fprintf(w, "\n%s\n", r.Summary)
	return err
}

// row returns the master's table row, with "?" for unknown values.
func (m *masterReport) row() []string {
	h := m.health
	var clock, roundTrip, uptime string
	persistence := h.AppendFsync
	state := cmp.Or(string(m.worst()), "fine")
	if h.Reachable {
		roundTrip = h.RoundTrip.Round(10 * time.Microsecond).String()
	}
	if h.Reachable && h.ClockOffset != 0 {
		clock = fmt.Sprintf("%+.3fs", h.ClockOffset.Seconds())
	}
	if h.UptimeKnown {
		uptime = h.Uptime.String()
	}
	if h.AppendOnly == "no" {
		persistence = "off"
	}
	row := []string{m.Master, h.Version, h.Role, clock, roundTrip, uptime, persistence, h.MaxmemoryPolicy, state}
	for i, cell := range row {
		row[i] = cmp.Or(cell, "?")
	}
	return row
}

// printFindings prints each distinct finding once, along with the masters it affects.
func (r *report) printFindings(w io.Writer) {
	var order []finding
	masters := map[finding][]string{}
	add := func(findings []finding, master string) {
		for _, f := range findings {
			if masters[f] == nil {
				order = append(order, f)
			}
			masters[f] = append(masters[f], master)
		}
	}
	add(r.Findings, "all masters")
	for _, m := range r.Masters {
		add(m.Findings, m.Master)
	}
	for _, severity := range severities {
		for _, f := range order {
			if f.Severity != severity {
				continue
			}
			fmt.Fprintf(w, "\n%s: %s\n  %s\n", severity, strings.Join(masters[f], ", "), f.Text)
			if f.Advice != "" {
				fmt.Fprintf(w, "  -> %s\n", f.Advice)
			}
		}
	}
}
