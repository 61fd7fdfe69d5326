package report

import (
	_ "embed"
	"fmt"
	"html/template"
	"io"
	"slices"
	"strings"
	plain "text/template"
)

var (
	//go:embed page/claims.html
	claimsHTML string
	//go:embed page/claims.css
	claimsCSS string
	//go:embed page/claims.md.tmpl
	claimsMarkdown string

	_ = template.Must(pageTemplate.New("claims").Parse(claimsHTML))
)

// A dispute holds the answered questions for report.html and docs/results/claims.md.
type dispute struct {
	Questions []question
	Complete  bool // if false, Questions omits those for which the run has no evidence
	Texts     []source
	Terms     [][2]string
	Basis     string
}

type source struct{ Author, Title, URL, Gist string }

// dispute evaluates Kleppmann's and antirez's claims against r. If the results are incomplete or
// include external locks, it omits the questions that were not tested.
func (r Results) dispute() dispute {
	d := dispute{
		Questions: questions(),
		Complete:  r.Meta.Partial == "" && len(r.Locks) == 0 && len(r.In(Live).Cells) > 0,
	}
	for i := range d.Questions {
		r.settle(&d.Questions[i])
	}
	d.Questions = slices.DeleteFunc(d.Questions, func(q question) bool { return !d.Complete && !q.tried() })
	d.Texts = []source{
		{
			Author: "Martin Kleppmann",
			Title:  "How to do distributed locking",
			URL:    "https://martin.kleppmann.com/2016/02/08/how-to-do-distributed-locking.html",
			Gist:   "Redlock is too costly for a lock that only avoids duplicate work, and too unsafe for a lock that protects data.",
		},
		{
			Author: "antirez (Salvatore Sanfilippo), the author of Redis and Redlock",
			Title:  "Is Redlock safe?",
			URL:    "https://antirez.com/news/101",
			Gist:   "With reasonable clocks, Redlock is as safe as any lock that expires.",
		},
	}
	d.Terms = [][2]string{ // claims.md omits the first three, which are in the glossary
		{"Redlock", "A client asks five independent Redis servers, called masters, for the lock. The client holds the lock if three of them grant it."},
		{"Lease", "The time after which a lock expires, so that a dead holder cannot keep it. A paused holder does not notice that its lease has expired."},
		{"Fencing token", "A number that grows with each grant of the lock. The protected resource, such as a database, can refuse stale tokens."},
		{"Bare majority", "Only three of the five masters. A holder can end up with just three during a partition, or after a race with another client."},
		{"Safety margin", "The last part of a lease. The client does not use that part, because its clock may be slow."},
		{"Consensus", "Servers agree on one order of all changes, whatever their clocks do. ZooKeeper and etcd work this way."},
	}
	const day = "2006-01-02"
	d.Basis = fmt.Sprintf("The claims are paraphrased. The results come from the run of %s (commit %s) on %s. ",
		r.Meta.Started.Format(day), r.Meta.Commit, r.Meta.Redis)
	if fallbacks := r.fallbacks(); fallbacks != "" {
		d.Basis += fallbacks + " "
	}
	if c := r.Comparison; c != nil {
		d.Basis += fmt.Sprintf("The other systems ran on %s (commit %s). ", c.Meta.Started.Format(day), c.Meta.Commit)
	}
	d.Basis += "A run that corrupts data does not show how often that happens, and a run without corruption is not a proof."
	return d
}

// Anchor returns the question's HTML id, which is also its anchor in claims.md.
func (q question) Anchor() string {
	return strings.NewReplacer(" ", "-", "?", "", ",", "").Replace(strings.ToLower(q.Text))
}

// Ran reports whether the trial has a run to link to.
func (t trial) Ran() bool { return t.Link != "" && !t.impossible }

// Claims writes the contents of docs/results/claims.md to w: a ruling on each claim by Kleppmann
// and antirez. The answers and the evidence appear only in report.html.
func (r Results) Claims(w io.Writer) error {
	r = r.escaped(escapeMarkdown)
	tmpl := plain.Must(plain.New("claims").Funcs(plain.FuncMap{"code": codeSpan}).Parse(claimsMarkdown))
	return tmpl.Execute(w, r.dispute())
}
