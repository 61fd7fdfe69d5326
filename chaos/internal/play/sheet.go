package play

import (
	"fmt"
	"html"
	"strings"

	"github.com/quorumlock/quorumlock/chaos/internal/odds"
)

// Sheet renders the verdict for t as HTML, followed by a collapsed section with the reasons and, if
// the advice uses Redis, the settings and tables. The report and the browser both use it, so
// recorded and computed advice look the same. It avoids html/template, which would add megabytes to
// the engine.
func Sheet(t odds.Table) string {
	var m markup
	advice := t.Advice()
	m.add(`<p class="n-verdict">%s</p><details><summary>Why, and how to set it up</summary>`, advice[0].Take)
	m.advice(advice[1:])
	if t.UsesRedis() {
		m.table(t.Availability(), "")
		m.table(t.Grid(), t.Settings())
		m.table(t.Leases(), "")
	}
	m.add(`</details>`)
	return m.String()
}

// markup accumulates HTML.
type markup struct{ strings.Builder }

// add appends formatted HTML. It escapes only arguments whose type is exactly string, so the caller
// must convert any other text, such as a named string type, an error or a Stringer.
func (m *markup) add(format string, args ...any) {
	for i, arg := range args {
		if text, ok := arg.(string); ok {
			args[i] = html.EscapeString(text)
		}
	}
	fmt.Fprintf(m, format, args...)
}

func (m *markup) advice(advice []odds.Advice) {
	m.add(`<dl class="advice">`)
	for _, a := range advice {
		m.add(`<div><dt>%s</dt><dd>%s`, a.Case, a.Take)
		if a.Command != "" {
			m.add(`<br><code>%s</code>`, a.Command)
		}
		m.add(`</dd><dd class="why">%s</dd></div>`, a.Why)
	}
	m.add(`</dl>`)
}

func (m *markup) table(g odds.Grid, settings string) {
	if len(g.Lines) == 0 {
		return
	}
	m.add(`<div class="scroll"><table class="n-table"><caption>%s <small>%s</small></caption><thead><tr>`,
		g.Title, settings)
	for _, head := range g.Lines[0] {
		m.add(`<th scope="col">%s`, head)
	}
	m.add(`<tbody>`)
	for _, line := range g.Lines[1:] {
		m.add(`<tr><th scope="row">%s`, line[0])
		for _, text := range line[1:] {
			m.add(`<td>%s`, text)
		}
	}
	m.add(`</table></div>`)
	for _, note := range g.Notes {
		m.add(`<p class="n-note">%s</p>`, note)
	}
}
