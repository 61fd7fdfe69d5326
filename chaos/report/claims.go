package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/play"
	"github.com/quorumlock/quorumlock/chaos/schemes"
	"github.com/quorumlock/quorumlock/chaos/sim"
)

// A question is a part of the dispute between Kleppmann and antirez.
type question struct {
	Text               string
	Kleppmann, Antirez []claim

	// Right and Answer are written for trials that end as the claims list them. After any other result, settle replaces both.
	// Without them, the answer follows from the ruling on the first claim of antirez, which is about speed.
	Right, Answer string
	Command       string // gets the missing evidence
}

// A claim is a statement of one author, with its evidence.
type claim struct {
	ID, Says string
	Section  string // of the author's text
	Trials   []trial
	Finding  string // written for trials that end as listed; after any other result, judge replaces it

	measured func(Results, *claim) // judges a claim that rests on measurements

	// Set by judge.
	Ruling   ruling
	Command  string     // gets the missing evidence
	Method   string     // of the measurement
	Table    [][]string // its figures
	asListed bool
}

// A ruling is what a run says about a claim.
type ruling string

const (
	supported    ruling = "supported"
	partly       ruling = "partly supported"
	contradicted ruling = "contradicted"
	unsettled    ruling = "not settled" // the evidence ran, and does not decide the claim
	untried      ruling = "not tried"
	unplayable   ruling = "advice that a run cannot test"
)

// A trial is a cell that bears on a claim.
type trial struct {
	What   string
	at     gridKey
	world  string
	listed chaos.Outcome
	side   side // that the listed outcome takes; the opposite outcome takes the other one

	// Set by look.
	Result  string
	Outcome chaos.Outcome // Inconclusive if the cell shows nothing about safety
	Link    string        // to the cell; "" if it did not run
	Command string
}

type side int

const (
	against side = iota - 1
	control      // the claim is judged only if the trial ends as listed
	inFavor
)

// settle judges the claims of a question, and then answers it.
func (r Results) settle(q *question) {
	for _, claims := range [][]claim{q.Kleppmann, q.Antirez} {
		for i := range claims {
			r.judge(&claims[i])
		}
	}
	claims := q.Claims()
	other := slices.IndexFunc(claims, func(c claim) bool { return len(c.Trials) > 0 && !c.asListed })
	switch {
	case q.Answer == "":
		c := q.Antirez[0]
		right := map[ruling]string{supported: "antirez", partly: "antirez, in part", contradicted: "not antirez"}
		q.Right, q.Answer, q.Command = cmp.Or(right[c.Ruling], string(c.Ruling)), speedAnswers[c.Ruling], c.Command
	case other >= 0 && !q.tried():
		q.Right, q.Answer, q.Command = string(untried), "The runs for this question are missing.", claims[other].Command
	case other >= 0:
		var rulings []string
		for _, c := range claims {
			rulings = append(rulings, fmt.Sprintf("%s: %s.", c.ID, c.Ruling))
		}
		q.Right, q.Answer = "see each claim", strings.Join(rulings, " ")
	}
}

// Claims returns the claims of both authors.
func (q question) Claims() []claim { return slices.Concat(q.Kleppmann, q.Antirez) }

// tried reports whether the run has all evidence for at least one claim.
func (q question) tried() bool {
	return slices.ContainsFunc(q.Claims(), func(c claim) bool { return c.Ruling != untried && c.Ruling != unplayable })
}

// judge sets the ruling of a claim. It counts the verdicts of the cells, and ignores what the harness expected.
func (r Results) judge(c *claim) {
	if len(c.Trials) == 0 {
		c.Ruling = unplayable
		if c.measured != nil {
			c.measured(r, c)
		}
		return
	}
	sides := map[side]int{}
	missing, flipped, controlled := 0, 0, true
	for i := range c.Trials {
		t := &c.Trials[i]
		r.look(t)
		switch t.Outcome {
		case chaos.Inconclusive:
			missing++
			if t.ofPeer() {
				c.Command = "make chaos PEERS=all"
			}
		case t.listed:
			sides[t.side]++
		default:
			sides[-t.side]++
			flipped++
			controlled = controlled && t.side != control
		}
	}
	if c.asListed = missing+flipped == 0; !c.asListed {
		c.Finding = fmt.Sprintf("Runs for the claim: %d. Runs against it: %d.", sides[inFavor], sides[against])
	}
	switch {
	case missing > 0:
		c.Ruling, c.Command = untried, cmp.Or(c.Command, "make chaos")
		c.Finding = fmt.Sprintf("Runs that are missing or inconclusive: %d of %d.", missing, len(c.Trials))
	case !controlled:
		c.Ruling, c.Finding = unsettled, "A run for comparison ended in an unexpected way, so the other runs decide nothing."
	default:
		c.Ruling = weigh(sides)
	}
}

func weigh(sides map[side]int) ruling {
	switch {
	case sides[inFavor] > 0 && sides[against] > 0:
		return partly
	case sides[inFavor] > 0:
		return supported
	case sides[against] > 0:
		return contradicted
	}
	return unsettled
}

func (t trial) ofPeer() bool {
	_, err := schemes.ByName(t.at.scheme)
	return err != nil
}

// look finds the cell of a trial. The cells of other systems come from the comparison, if there is one.
func (r Results) look(t *trial) {
	t.Outcome, t.Result = chaos.Inconclusive, string(untried)
	target := map[string]string{Live: "chaos SCENARIO", Sim: "search FAULT"}[t.world]
	t.Command = fmt.Sprintf("make %s=%s SCHEME=%s GUARD=%s", target, t.at.fault, t.at.scheme, t.at.guard)
	file := ""
	if t.ofPeer() {
		t.Command += " PEERS=" + t.at.scheme
		if r.Comparison != nil {
			r, file = *r.Comparison, "comparison/report.html"
		}
	}
	i := slices.IndexFunc(r.Cells, func(c Cell) bool { return c.World == t.world && gridKey{c.Fault, c.Scheme, c.Guard} == t.at })
	if i < 0 {
		return
	}
	c := r.Cells[i]
	t.Link = file + "#" + ids{}.make(c.World, c.Fault, c.Scheme, string(c.Guard))
	if c.Plan != "" {
		t.Command = fmt.Sprintf("make replay PLAN='%s'", c.Plan)
	}
	t.Outcome, t.Result = c.safety()
}

// safety tells a loss of safety from other breaks. A lock that no client gets breaks a run, too, but that is not what the authors dispute.
func (c Cell) safety() (chaos.Outcome, string) {
	switch {
	case c.Verdict == chaos.Holds && c.World == Sim:
		return chaos.Holds, fmt.Sprintf("safe in %d simulated schedules", c.Reached)
	case c.Verdict == chaos.Holds && c.Overlaps > 0:
		return chaos.Holds, "two holders, but the data is safe"
	case c.Verdict == chaos.Holds:
		return chaos.Holds, "safe"
	case c.Verdict != chaos.Breaks:
		return chaos.Inconclusive, c.Outcome()
	case c.Corruptions+c.Repeated > 0:
		return chaos.Breaks, strings.TrimSuffix("data corrupted, "+c.Others, ", ")
	case c.Overlaps > 0 && c.badToken():
		return chaos.Breaks, badToken + ", but no write corrupted data"
	case c.Overlaps > 0:
		return chaos.Breaks, cmp.Or(c.Others, "two holders")
	}
	return chaos.Inconclusive, "broke without corruption or a second holder"
}

const badToken = "a token was repeated or out of order"

// badToken reports whether a token broke a searched cell. The cell has no count of bad tokens, so its plan runs again.
func (c Cell) badToken() bool {
	scheme, plan, err := play.Parse(c.Plan)
	return err == nil && c.Guard.UsesTokens() && sim.Run(scheme, plan, nil).Verdict.TokenFaults > 0
}
