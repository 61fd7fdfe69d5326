package report

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/infer"
	"github.com/quorumlock/quorumlock/chaos/internal/play"
)

// A timeline displays a history as a table with one row per event. It has a column for each client,
// one for each master that has its own events, one for the masters as a group, and one for the
// resource.
type timeline struct {
	Columns []column
	Groups  []columnGroup
	Rows    []timelineRow
	Faults  []chaos.FaultKind // kinds of fault drawn as bands
	Tokens  play.ShortTokens
	Past    bool // a holder is drawn working past its lease
	// Delays is set if a row has a flight. The table then has an extra column, of no width, for them.
	Delays bool
}

type columnGroup struct {
	Name  string
	Width int
}

type column struct{ Name, Title, Kind string }

// A timelineRow displays one event.
type timelineRow struct {
	Time    string // in seconds; "" for omitted events
	Text    string
	Spacing int // gap before the next event, from 0 (short) to 4
	Cells   []timelineCell
	Kind    string // CSS class

	Flight   *flight // the delayed write that is sent in this row, if any
	InFlight bool    // a delayed write has been sent, and has not arrived
}

// A flight is the slanted arrow of a delayed write, from its client to the resource.
type flight struct {
	Rows    int // from the sending to the arrival
	Column  int // the client's
	Columns int // from the client's to that of all masters
}

// A timelineCell holds what is drawn in one column of a timeline row.
type timelineCell struct {
	Bands  []segment // faults
	Bars   []segment // time spent in the critical section
	Dot    string    // CSS class of the event marker; "" for none
	Text   string    // text inside the marker
	Labels []label
	Wire   string // piece of a line joining two columns: "first", "between", "last" or ""
}

// A segment is the part of a span that falls within one row.
type segment struct {
	Kind string
	Edge string // "begins", "ends", "once" for both; "" for neither
}

// The keys of the columns that do not belong to an individual client or master.
const (
	allMasters = "masters"
	resource   = "resource"
)

type timelineBuilder struct {
	timeline
	*labeler
	index map[string]int // maps a column key to its index in Columns
}

// newTimeline lays out h with one row per event and one column per participant.
func newTimeline(h chaos.History, guard chaos.Guard) timeline {
	b := timelineBuilder{index: map[string]int{}, Tokens: play.ShortTokensOf(h)}
	b.labeler = newLabeler(guard, b.Tokens)
	b.addColumns(h)
	events := withLeaseEnds(h)
	for i, e := range events {
		row := timelineRow{
			Time:  fmt.Sprintf("%.3f", e.At.Seconds()),
			Text:  b.Tokens.Shorten(sentence(e)),
			Kind:  style(e.Kind),
			Cells: make([]timelineCell, len(b.Columns)),
		}
		if e.Actor == "" {
			row.Kind = "note"
		}
		if i+1 < len(events) {
			row.Spacing = spacing(events[i+1].At - e.At)
		}
		b.addDots(&row, e, events[:i])
		b.Rows = append(b.Rows, row)
	}
	for _, s := range faultSpans(events) {
		if b.addFlight(events, s) {
			continue
		}
		b.Faults = appendUnique(b.Faults, chaos.FaultKind(s.kind))
		b.draw(s, func(c *timelineCell) *[]segment { return &c.Bands })
	}
	for _, s := range holdSpans(events) {
		b.Past = b.Past || s.kind == "past"
		b.draw(s, func(c *timelineCell) *[]segment { return &c.Bars })
	}
	b.Rows = omitMiddle(b.Rows)
	return b.timeline
}

// addFlight draws the fault s as an arrow if it is a delayed write whose sending and arrival were
// both recorded, and reports whether it did. There is room for only one arrow at a time.
func (b *timelineBuilder) addFlight(events chaos.History, s span) bool {
	client, ok := b.index[s.actor]
	if !ok || !sendsLateWrite(events[s.from]) || events[s.to].Kind != chaos.Ended || b.Rows[s.from].InFlight {
		return false
	}
	n := slices.IndexFunc(events[s.to:], func(e chaos.Event) bool {
		return e.Actor == s.actor && (e.Kind == chaos.Wrote || e.Op == chaos.Wrote)
	})
	if n < 0 {
		return false
	}
	arrival := s.to + n
	b.Delays = true
	b.Rows[s.from].Flight = &flight{Rows: arrival - s.from, Column: client, Columns: b.index[allMasters] - client}
	for i := s.from; i < arrival; i++ {
		b.Rows[i].InFlight = true
	}
	// The client takes no part in the delivery or the arrival.
	b.Rows[s.to].Cells[client] = timelineCell{Bands: b.Rows[s.to].Cells[client].Bands}
	cells := b.Rows[arrival].Cells
	for i := range cells {
		cells[i].Wire = ""
	}
	cells[client].Dot = ""
	end := &cells[b.index[resource]]
	end.Labels = slices.Insert(end.Labels, 0, label{string(chaos.FaultPacket), "client " + s.actor + "'s write arrives"})
	return true
}

// draw adds a segment to each row that s covers. The segments function selects the list in a cell
// to append to. A span that belongs to no client or master is not drawn.
func (b *timelineBuilder) draw(s span, segments func(*timelineCell) *[]segment) {
	column, ok := b.index[s.actor]
	if !ok {
		return
	}
	for i := s.from; i <= s.to; i++ {
		part := segment{Kind: s.kind}
		switch {
		case s.from == s.to && !s.open:
			part.Edge = "once"
		case i == s.from:
			part.Edge = "begins"
		case i == s.to && !s.open:
			part.Edge = "ends"
		}
		all := segments(&b.Rows[i].Cells[column])
		*all = append(*all, part)
	}
}

// addColumns adds a column for each client and master in h, followed by one for all masters and one
// for the resource.
func (b *timelineBuilder) addColumns(h chaos.History) {
	var clients, masters []string
	for _, e := range h {
		switch {
		case e.Actor == "": // a note has no column
		case isMaster(e.Actor):
			masters = appendUnique(masters, e.Actor)
		default:
			clients = appendUnique(clients, e.Actor)
		}
	}
	slices.SortFunc(clients, func(a, b string) int {
		m, _ := strconv.Atoi(a)
		n, _ := strconv.Atoi(b)
		return cmp.Or(cmp.Compare(m, n), cmp.Compare(a, b))
	})
	slices.Sort(masters)
	add := func(key string, c column) {
		b.index[key] = len(b.Columns)
		b.Columns = append(b.Columns, c)
	}
	for _, name := range clients {
		add(name, column{name, "client " + name, "client"})
	}
	for _, name := range masters {
		add(name, column{name, "master " + name, "master"})
	}
	add(allMasters, column{"all", "all masters", "master"})
	add(resource, column{guardChecks[b.guard], "resource", "resource"})
	b.Groups = []columnGroup{{"clients", len(clients)}, {"masters", len(masters) + 1}, {"resource", 1}}
}

// addDots marks e in the column of its client or master, and also in the masters or resource column
// if they were involved.
func (b *timelineBuilder) addDots(row *timelineRow, e chaos.Event, earlier chaos.History) {
	labels := b.observe(e)
	from, ok := b.index[e.Actor]
	if !ok {
		return
	}
	row.Cells[from].Dot = row.Kind
	peer, text := b.message(e, earlier)
	if peer == resource {
		row.Cells[b.index[resource]].Labels = labels
	} else {
		row.Cells[from].Labels = labels
	}
	if peer == "" {
		return
	}
	to := b.index[peer]
	for i := from + 1; i < to; i++ {
		row.Cells[i].Wire = "between"
	}
	end := &row.Cells[to]
	end.Dot, end.Text = row.Kind, text
	row.Cells[from].Wire, end.Wire = "first", "last"
	if e.Lost || e.Stale {
		end.Dot = "damage"
	}
}

// message returns the column with which the actor of e communicated, and the text for that column's
// marker. The column is "" if the event involves only its actor.
func (b *timelineBuilder) message(e chaos.Event, earlier chaos.History) (peer, text string) {
	token := textIf(e.Token != 0, ", token "+b.token(e.Token))
	checked := textIf(b.guard.UsesTokens(), token)
	switch {
	case e.Kind == chaos.Asked:
		return allMasters, "lock?"
	case infer.IsExtension(e, earlier):
		return allMasters, "extension" + token
	case e.Kind == chaos.Acquired:
		return allMasters, "grant" + token
	case e.TooLate:
		return allMasters, "late grant"
	case e.Kind == chaos.Denied, e.Kind == chaos.GaveUp:
		return allMasters, "no"
	case e.Kind == chaos.Read:
		return resource, fmt.Sprintf("read %d%s", e.Value, textIf(b.guard == chaos.GuardReadsWrites, token))
	case e.Kind == chaos.Refused && e.Op == chaos.Read:
		return resource, "read" + checked
	case e.Kind == chaos.Wrote, e.Kind == chaos.Refused:
		return resource, fmt.Sprintf("write %d%s", e.Value, checked)
	}
	return "", ""
}

// style returns the CSS class for an event kind. Kinds without a style of their own look like
// chaos.Said.
func style(k chaos.Kind) string {
	switch k {
	case chaos.GaveUp:
		return string(chaos.Denied)
	case chaos.Asked, chaos.Acquired, chaos.Denied, chaos.Checked, chaos.Left, chaos.Died,
		chaos.Read, chaos.Wrote, chaos.Refused,
		chaos.Began, chaos.Ended, leaseOver:
		return string(k)
	}
	return string(chaos.Said)
}

// spacing maps d to a logarithmic scale from 0 to 4. It returns 0 below 10 ms and 1 at 10 ms, and
// adds one for each further factor of 4.
func spacing(d time.Duration) int {
	n := 0
	for least := 10 * time.Millisecond; d >= least && n < 4; least *= 4 {
		n++
	}
	return n
}

// failed reports whether the row shows corruption, a refusal or an overlap.
func (r timelineRow) failed() bool {
	return slices.ContainsFunc(r.Cells, func(c timelineCell) bool {
		return slices.ContainsFunc(c.Labels, func(l label) bool {
			return l.Class == "damage" || l.Class == "refused" || l.Class == "overlap"
		})
	})
}

// maxRows is the length above which the middle of a timeline is omitted.
const maxRows = 60

// omitMiddle shortens a long timeline. It keeps the start and the end and, while there is room, any
// faults and failures in between. It never omits a row that an arrow touches.
func omitMiddle(rows []timelineRow) []timelineRow {
	if len(rows) <= maxRows {
		return rows
	}
	faultEvents := []string{string(chaos.Began), string(chaos.Ended), string(chaos.Died)}
	var short []timelineRow
	omitted := 0
	for i, row := range rows {
		important := row.failed() || slices.Contains(faultEvents, row.Kind)
		inMiddle := i >= maxRows/2 && i < len(rows)-maxRows/4
		touchesArrow := row.InFlight || i > 0 && rows[i-1].InFlight
		if inMiddle && !touchesArrow && (!important || len(short) >= maxRows) {
			omitted++
			continue
		}
		if omitted > 0 {
			short = append(short, timelineRow{
				Text:  fmt.Sprintf("… %d events omitted. The command above prints all events.", omitted),
				Kind:  "cut",
				Cells: make([]timelineCell, len(row.Cells)),
			})
			omitted = 0
		}
		short = append(short, row)
	}
	return short
}
