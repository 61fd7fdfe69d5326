package testenv

import (
	"fmt"
	"runtime"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
)

// samplePage has two traps: a line in a code block that looks like a heading, and inline code that spans
// two lines.
const samplePage = "# Title\n`run first`\n" +
	"## Setup\n```ini\n# comment\n```\n" +
	"### Details\n`run\n  second`\n" +
	"## Cleanup\n`stop`\n"

func TestPageFindsCode(t *testing.T) {
	page := NewPage(t, "page.md", samplePage)
	comment := NewPage(t, "doc.go", "// # One\n//\tf(1)\n// # Two\n//\tf(2)\n")

	assert.Equal(t, "run first", page.Code("run"))
	assert.Equal(t, "run second", page.Section("Setup").Code("run"), "code that spans two lines in a subsection")
	assert.Equal(t, "stop", page.Section("Cleanup").Find(`s\w+`))
	assert.Equal(t, "# comment\n", page.Blocks("ini")[0])
	assert.Equal(t, "2", comment.Section("Two").Find(`f\((\d)\)`))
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
	tests := map[string]struct {
		search func(Page)
		want   string
	}{
		"Section": {
			search: func(p Page) { p.Section("comment") }, // looks like a heading, but is in a code block
			want:   `page.md has no heading "comment"`,
		},
		"Find": {
			search: func(p Page) { p.Section("Setup").Find("stop") }, // is in the next section
			want:   `"Setup" of page.md has no match for stop`,
		},
		// These two report the regular expression that they have built from their argument.
		"Code":   {search: func(p Page) { p.Code("restart") }, want: "`(restart"},
		"Blocks": {search: func(p Page) { p.Blocks("sql") }, want: "```sql"},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			recorder := &fatalRecorder{TB: t}

			// The search needs its own goroutine, because Fatalf ends it.
			var wg sync.WaitGroup
			wg.Go(func() { test.search(NewPage(recorder, "page.md", samplePage)) })
			wg.Wait()

			assert.Contains(t, recorder.message, test.want)
		})
	}
}
