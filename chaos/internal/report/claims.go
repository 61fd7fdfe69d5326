package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/play"
	"github.com/quorumlock/quorumlock/chaos/internal/schemes"
	"github.com/quorumlock/quorumlock/chaos/internal/sim"
)

// A question is one point of dispute between Kleppmann and antirez.
type question struct {
	Text               string
	Kleppmann, Antirez []claim

	// Right and Answer assume that every trial has its listed outcome; otherwise settle replaces
	// both. If they are empty, settle derives them from the ruling on antirez's first claim, which
	// must be about speed.
	Right, Answer string
	Command       string // command that collects the missing evidence
}

// A claim is a statement by one of the authors, together with the evidence for it.
type claim struct {
	ID, Says string
	Section  string // section of the author's article
	Trials   []trial
	Finding  string // replaced by judge unless every trial has its listed outcome

	measured func(Results, *claim) // rules on a claim that depends on measurements

	// Set by judge.
	Ruling   ruling
	Command  string     // command that collects the missing evidence
	Method   string     // how the measurement was taken
	Table    [][]string // measured figures
	asListed bool       // the claim has trials, and each had its listed outcome
}

// A ruling is the verdict on a claim, based on the results of one run.
type ruling string

const (
	supported    ruling = "supported"
	partly       ruling = "partly supported"
	contradicted ruling = "contradicted"
	unsettled    ruling = "not settled" // tested, but the evidence is not decisive
	untried      ruling = "not tried"
	untestable   ruling = "advice that a run cannot test"
)

// A trial is a cell that serves as evidence for or against a claim. Its listed outcome is the one
// that claims_list.go records for it, and that the claim's prepared finding assumes.
type trial struct {
	What   string
	at     gridKey
	world  string
	listed chaos.Outcome
	side   side // side supported by the listed outcome; the opposite outcome supports the other

	// optional is set if the ruling does not need this trial's result. The claim omits such a trial
	// if it did not run.
	optional bool

	// Set by resolveTrial.
	Result  string
	Outcome chaos.Outcome // Inconclusive if the cell shows nothing about safety
	Link    string        // link to the cell; "" if it did not run
	Command string

	impossible bool // these masters cannot run it
}

// A side is the direction in which a piece of evidence points. Negating a side swaps against and
// inFavor, and leaves control unchanged.
type side int

const (
	against side = iota - 1
	control      // the claim is decided only if the trial has its listed outcome
	inFavor
)

// settle rules on each of q's claims and then sets its answer.
func (r Results) settle(q *question) {
	for _, claims := range [][]claim{q.Kleppmann, q.Antirez} {
		for i := range claims {
			r.judge(&claims[i])
		}
	}
	claims := q.Claims()
	firstNotAsListed := slices.IndexFunc(claims, func(c claim) bool { return len(c.Trials) > 0 && !c.asListed })
	switch {
	case q.Answer == "":
		c := q.Antirez[0]
		right := map[ruling]string{supported: "antirez", partly: "antirez, in part", contradicted: "not antirez"}
		q.Right = cmp.Or(right[c.Ruling], string(c.Ruling))
		q.Answer = speedAnswers[c.Ruling]
		q.Command = c.Command
	case firstNotAsListed >= 0 && !q.tried():
		q.Right = string(untried)
		q.Answer = "The runs for this question are missing."
		q.Command = claims[firstNotAsListed].Command
	case firstNotAsListed >= 0:
		var rulings []string
		for _, c := range claims {
			rulings = append(rulings, fmt.Sprintf("%s: %s.", c.ID, c.Ruling))
		}
		q.Right = "see each claim"
		q.Answer = strings.Join(rulings, " ")
	}
}

// Claims returns the claims of both authors.
func (q question) Claims() []claim { return slices.Concat(q.Kleppmann, q.Antirez) }

// tried reports whether the run produced complete evidence for at least one claim.
func (q question) tried() bool {
	return slices.ContainsFunc(q.Claims(), func(c claim) bool {
		return c.Ruling != untried && c.Ruling != untestable
	})
}

// judge sets c's ruling from the actual verdicts of its cells, regardless of what the harness
// expected. A claim without trials is untestable unless its measured function rules on it.
func (r Results) judge(c *claim) {
	if len(c.Trials) == 0 {
		c.Ruling = untestable
		if c.measured != nil {
			c.measured(r, c)
		}
		return
	}
	if slices.ContainsFunc(r.Cells, Cell.predatesHolders) {
		c.dropHolders()
	}
	if slices.ContainsFunc(r.Cells, Cell.predatesDelay) {
		c.dropDelay()
	}
	for i := range c.Trials {
		r.resolveTrial(&c.Trials[i])
	}
	c.Trials = slices.DeleteFunc(c.Trials, func(t trial) bool { return t.optional && t.Link == "" })
	counted := slices.DeleteFunc(slices.Clone(c.Trials), func(t trial) bool { return t.optional && t.Outcome == chaos.Inconclusive })
	sides := map[side]int{}
	missing, impossible, flipped := 0, 0, 0
	controlled := true
	for _, t := range counted {
		switch t.Outcome {
		case chaos.Inconclusive:
			missing++
			if t.testsPeer() {
				c.Command = "make chaos PEERS=all && make chaos ALL=1" // the second run reads the first one's results
			} else if t.impossible {
				impossible++
			}
		case t.listed:
			sides[t.side]++
		default:
			sides[-t.side]++
			flipped++
			controlled = controlled && t.side != control
		}
	}
	c.asListed = missing+flipped == 0
	if !c.asListed {
		c.Finding = fmt.Sprintf("Runs supporting the claim: %d. Runs against it: %d.", sides[inFavor], sides[against])
	}
	switch {
	case missing > 0 && impossible == missing: // repeating the run would not help
		c.Ruling = untried
		c.Finding = fmt.Sprintf("Runs that are not possible on these masters: %d of %d.", missing, len(counted)) +
			textIf(r.usedMiniredis(), " They need real Redis.")
	case missing > 0:
		c.Ruling = untried
		c.Command = cmp.Or(c.Command, "make chaos")
		c.Finding = fmt.Sprintf("Runs that are missing or inconclusive: %d of %d.", missing, len(counted))
	case !controlled:
		c.Ruling = unsettled
		c.Finding = "A control run had an unexpected result, so the other runs are not conclusive."
	default:
		c.Ruling = weigh(sides)
	}
}

// weigh returns the ruling implied by the number of results on each side.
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

// testsPeer reports whether the trial tests a lock from another library or system.
func (t trial) testsPeer() bool {
	_, err := schemes.ByName(t.at.scheme)
	return err != nil
}

// resolveTrial fills in t from its cell. Cells for other systems come from r.Comparison if it is
// set.
func (r Results) resolveTrial(t *trial) {
	t.Outcome, t.Result = chaos.Inconclusive, string(untried)
	if t.at.scheme == publishedLock {
		standIn := fiveMasters
		if t.at.guard.UsesTokens() {
			standIn = flawedLock // the trial is about a lock without tokens
		}
		t.at.scheme = r.publishedOr(standIn)
		t.What += " (" + t.at.scheme + ")"
	}
	target := map[string]string{Live: "chaos SCENARIO", Sim: "search FAULT"}[t.world]
	t.Command = fmt.Sprintf("make %s=%s SCHEME=%s GUARD=%s", target, t.at.fault, t.at.scheme, t.at.guard)
	file := ""
	if t.testsPeer() {
		t.Command += " PEERS=" + t.at.scheme
		if r.Comparison != nil {
			r = *r.Comparison
			file = "comparison/report.html"
		}
	}
	i := slices.IndexFunc(r.Cells, func(c Cell) bool {
		return c.World == t.world && gridKey{c.Fault, c.Scheme, c.Guard} == t.at
	})
	if i < 0 {
		return
	}
	c := r.Cells[i]
	// An empty ids map yields the anchor without a suffix, as the page does on its first use.
	t.Link = file + "#" + ids{}.make(c.World, c.Fault, c.Scheme, string(c.Guard))
	if c.Plan != "" {
		t.Command = fmt.Sprintf("make replay PLAN='%s'", c.Plan)
	}
	t.Outcome, t.Result = c.safety()
	t.impossible = c.impossible()
}

// The scheme that implements Redlock as Redis publishes it, and the control that is flawed on purpose.
const publishedLock, flawedLock = "redlock-published", "redlock-naive"

// publishedOr returns publishedLock, unless r has results only for the other scheme. Stored results
// without publishedLock ran its trials with that scheme.
func (r Results) publishedOr(other string) string {
	if ran := r.schemes(); !slices.Contains(ran, publishedLock) && slices.Contains(ran, other) {
		return other
	}
	return publishedLock
}

// safety returns the cell's outcome with respect to safety alone, and a description of it. A run
// also breaks if no client can acquire the lock, but that is not what the authors disagree about.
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

// badToken reports whether a repeated or out-of-order token broke a simulated cell. Cells do not
// count such tokens, so badToken replays the cell's plan.
func (c Cell) badToken() bool {
	scheme, plan, err := play.Parse(c.Plan)
	return err == nil && c.Guard.UsesTokens() && sim.Run(scheme, plan, nil).Verdict.TokenFaults > 0
}
