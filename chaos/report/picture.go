package report

import (
	_ "embed"
	"errors"
	"fmt"
	"html/template"
	"io"
	"slices"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/play"
)

//go:embed page/picture.svg.tmpl
var pictureTemplate string

// Picture writes the SVG of the README: the timeline of the scenario gc-pause on five masters, without a guard.
func Picture(w io.Writer, stories []Story) error {
	i := slices.IndexFunc(stories, func(s Story) bool {
		isPause := s.World == Live && s.Fault == "gc-pause" && s.Scheme == five && s.Guard == chaos.NoGuard
		return isPause && slices.ContainsFunc(s.Events, func(e chaos.Event) bool { return e.Lost })
	})
	if i < 0 {
		return errors.New("the picture needs a run in which redlock lost an update in the scenario gc-pause, with no-guard")
	}
	return template.Must(template.New("picture").Parse(pictureTemplate)).Execute(w, newPicture(stories[i].Events))
}

// A picture is a timeline from left to right. Its events are evenly spaced, because most of them are within milliseconds of each other.
type picture struct {
	Width int
	Bars  []pictureBar
	Marks []pictureMark
}

type pictureBar struct {
	lane
	X, Width int
	Kind     string
}

type pictureMark struct {
	lane
	X          int
	Time, Text string
	AtResource bool // the text stands in the lane of the resource
	Lost       bool
}

// A lane has the heights of a client's line and of its texts. The resource is between the two clients.
type lane struct{ Y, TextY int }

var lanes = map[string]lane{"1": {76, 56}, "2": {168, 196}}

func eventX(index int) int { return 115 + 70*index }

func newPicture(h chaos.History) picture {
	tokens := play.ShortTokensOf(h)
	events := slices.DeleteFunc(withLeaseEnds(h), func(e chaos.Event) bool { return caption(e) == "" })
	p := picture{Width: eventX(len(events)) - 25}
	for _, s := range slices.Concat(faultSpans(events), staySpans(events)) {
		p.Bars = append(p.Bars, pictureBar{lanes[s.actor], eventX(s.from), eventX(s.to) - eventX(s.from), s.kind})
	}
	for i, e := range events {
		p.Marks = append(p.Marks, pictureMark{
			lane: lanes[e.Actor], X: eventX(i), Time: fmt.Sprintf("%d ms", (e.At - events[0].At).Milliseconds()),
			Text: tokens.Shorten(caption(e)), AtResource: e.Kind == chaos.Read || e.Kind == chaos.Wrote, Lost: e.Lost,
		})
	}
	return p
}

// caption returns the text of an event, or "" if the picture omits the event.
func caption(e chaos.Event) string {
	switch e.Kind {
	case chaos.Acquired:
		return fmt.Sprintf("gets the lock, token %d", e.Token)
	case chaos.Read:
		return fmt.Sprintf("read %d", e.Value)
	case chaos.Wrote:
		return fmt.Sprintf("write %d", e.Value)
	case chaos.Began:
		return "is paused"
	case leaseOver:
		return "lease ends"
	case chaos.Ended:
		return "continues"
	case chaos.Left:
		return "done"
	}
	return ""
}
