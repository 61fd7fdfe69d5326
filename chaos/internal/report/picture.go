package report

import (
	"bytes"
	"cmp"
	_ "embed"
	"errors"
	"fmt"
	"html/template"
	"io"
	"io/fs"
	"os"
	"slices"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/play"
	"github.com/quorumlock/quorumlock/redlock"
)

//go:embed page/picture.svg.tmpl
var pictureTemplate string

// Picture writes the first SVG image used in the README and RESULTS.md: a timeline of the gc-pause
// scenario on five masters without a guard.
func Picture(w io.Writer, stories []Story) error {
	h := pauseHistory(stories, chaos.NoGuard)
	if !losesUpdate(h) {
		return errors.New("the picture needs a run in which redlock lost an update in the gc-pause scenario with no-guard")
	}
	return newPicture(h, nil).render(w)
}

// SaveFencedPicture writes the twin of [Picture] to path: the same scenario with fencing, which
// refuses the stale write. If stories has no such run, it removes path instead, so that an earlier
// run's picture is not mistaken for this one's.
func SaveFencedPicture(path string, stories []Story) error {
	const what = "the picture"
	h := pauseHistory(stories, chaos.GuardReadsWrites)
	fenced := fencingIn(h)
	if fenced == nil || losesUpdate(h) {
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("remove %s of an earlier run: %w", what, err)
		}
		return nil
	}
	var svg bytes.Buffer
	if err := newPicture(h, fenced).render(&svg); err != nil {
		return fmt.Errorf("save %s: %w", what, err)
	}
	return write(what, path, svg.Bytes())
}

// picturesMarkdown shows both pictures. They share a line, so a browser puts them side by side if
// there is room, and stacks them otherwise.
const picturesMarkdown = "![Client 1 is paused past its lease. Client 2 gets the lock and writes. " +
	"Client 1 resumes and overwrites that update.](docs/results/timeline.svg) " +
	"![With fencing, client 1's write is refused, because its token is smaller than client 2's.]" +
	"(docs/results/timeline-fencing.svg)"

// pauseHistory returns the events of gc-pause on five masters with guard, or nil if it did not run.
func pauseHistory(stories []Story, guard chaos.Guard) chaos.History {
	for _, s := range stories {
		if s.World == Live && s.Fault == "gc-pause" && s.Scheme == fiveMasters && s.Guard == guard {
			return s.Events
		}
	}
	return nil
}

func losesUpdate(h chaos.History) bool {
	return slices.ContainsFunc(h, func(e chaos.Event) bool { return e.Lost })
}

// A fencing describes why the resource refused a write. Real tokens have 16 digits, so the picture
// numbers them from 1.
type fencing struct {
	Stale, Largest string // the write's token, and the largest that the resource had accepted
	short          play.ShortTokens
}

// fencingIn returns the reason for the first refusal in h. It returns nil unless the resource
// refused a write after it had accepted a larger token.
func fencingIn(h chaos.History) *fencing {
	var largest redlock.Token
	for _, e := range h {
		switch e.Kind {
		case chaos.Read, chaos.Wrote:
			largest = max(largest, e.Token)
		case chaos.Refused:
			if e.Op != chaos.Wrote || e.Token >= largest {
				return nil
			}
			f := &fencing{short: play.ShortTokensOf(h)}
			f.Stale, f.Largest = f.number(e.Token), f.number(largest)
			return f
		}
	}
	return nil
}

func (f *fencing) number(token redlock.Token) string {
	return fmt.Sprint(cmp.Or(f.short[token], float64(token)))
}

// caption is like the function caption, but adds the event's token. A nil f adds nothing.
func (f *fencing) caption(e chaos.Event) string {
	switch {
	case f == nil:
		return caption(e)
	case e.Kind == chaos.Refused:
		return fmt.Sprintf("write refused: token %s < %s", f.number(e.Token), f.Largest)
	case e.Kind == chaos.Acquired, atResource(e):
		return caption(e) + ", token " + f.number(e.Token)
	}
	return caption(e)
}

func atResource(e chaos.Event) bool {
	return e.Kind == chaos.Read || e.Kind == chaos.Wrote || e.Kind == chaos.Refused
}

// A picture is a timeline drawn from top to bottom so that it fits on a phone. Events are spaced
// evenly rather than to scale, because most are only milliseconds apart.
type picture struct {
	Height  int
	Bars    []pictureBar
	Marks   []pictureMark
	Fencing *fencing // nil without a guard
}

func (p picture) render(w io.Writer) error {
	return template.Must(template.New("picture").Parse(pictureTemplate)).Execute(w, p)
}

type pictureBar struct {
	lane
	Y, Height int
	Kind      string
}

type pictureMark struct {
	lane
	Y          int
	Time, Text string
	AtResource bool // the text is drawn in the resource's lane
	Lost       bool
	Refused    bool
}

// A lane holds the horizontal positions of a client's line and labels. The resource is drawn
// between the two clients.
type lane struct {
	X, TextX int
	Anchor   string
}

var lanes = map[string]lane{"1": {82, 100, "start"}, "2": {326, 308, "end"}}

func eventY(index int) int { return 84 + 23*index }

// newPicture lays out h, which must involve only clients 1 and 2 and no fault other than a pause.
func newPicture(h chaos.History, f *fencing) picture {
	events := slices.DeleteFunc(withLeaseEnds(h), func(e chaos.Event) bool { return f.caption(e) == "" })
	p := picture{Height: eventY(len(events)) - 6, Fencing: f}
	for _, s := range slices.Concat(faultSpans(events), holdSpans(events)) {
		p.Bars = append(p.Bars, pictureBar{
			lane:   lanes[s.actor],
			Y:      eventY(s.from),
			Height: eventY(s.to) - eventY(s.from),
			Kind:   s.kind,
		})
	}
	for i, e := range events {
		p.Marks = append(p.Marks, pictureMark{
			lane:       lanes[e.Actor],
			Y:          eventY(i),
			Time:       fmt.Sprintf("%d ms", (e.At - events[0].At).Milliseconds()),
			Text:       f.caption(e),
			AtResource: atResource(e),
			Lost:       e.Lost,
			Refused:    e.Kind == chaos.Refused,
		})
	}
	return p
}

// caption returns the label for e, or "" if the picture omits the event.
func caption(e chaos.Event) string {
	switch e.Kind {
	case chaos.Acquired:
		return "gets the lock"
	case chaos.Read:
		return fmt.Sprintf("read %d", e.Value)
	case chaos.Wrote:
		return fmt.Sprintf("write %d", e.Value)
	case chaos.Began:
		return "is paused"
	case leaseOver:
		return "its lock expires"
	case chaos.Ended:
		return "resumes"
	case chaos.Left:
		return "done"
	}
	return ""
}
