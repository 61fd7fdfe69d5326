package testenv

import (
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"
)

const samplePage = "# Title\n`run first`\n" +
	"## Setup\n```ini\n# comment\n```\n" +
	"### Details\n`run\n  second`\n" +
	"## Cleanup\n`stop`\n"

func TestPageFindsCode(t *testing.T) {
	page := NewPage(t, "page.md", samplePage)
	comment := NewPage(t, "doc.go", "// # One\n//\tf(1)\n// # Two\n//\tf(2)\n")
	for want, got := range map[string]string{
		"run first":   page.Code("run"),
		"run second":  page.Section("Setup").Code("run"),
		"stop":        page.Section("Cleanup").Find(`s\w+`),
		"# comment\n": page.Blocks("ini")[0],
		"2":           comment.Section("Two").Find(`f\((\d)\)`),
	} {
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// A fatalRecorder stores the message of Fatalf, and ends the calling goroutine.
type fatalRecorder struct {
	testing.TB
	message string
}

func (r *fatalRecorder) Fatalf(format string, args ...any) {
	r.message = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func TestPageReportsWhatItLookedFor(t *testing.T) {
	for want, search := range map[string]func(Page){
		`page.md has no heading "comment"`:         func(p Page) { p.Section("comment") },
		`"Setup" of page.md has no match for stop`: func(p Page) { p.Section("Setup").Find("stop") },
		"`(restart": func(p Page) { p.Code("restart") },
		"```sql":    func(p Page) { p.Blocks("sql") },
	} {
		recorder := &fatalRecorder{TB: t}
		var wg sync.WaitGroup
		wg.Go(func() { search(NewPage(recorder, "page.md", samplePage)) })
		wg.Wait()
		if !strings.Contains(recorder.message, want) {
			t.Errorf("got the failure %q, want one that contains %q", recorder.message, want)
		}
	}
}
