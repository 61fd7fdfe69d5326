package odds

import "strings"

// The questions. They are also the cases of the advice that answers them. The advice never asks for the cost.
const (
	dataQuestion = "Would two holders damage data?"
	goOnQuestion = "Must locking stay available while a server is down?"
	costQuestion = "What does a double run cost?"
)

// Data says whether two holders would damage data, and what the resource can do about it. It is "" without an answer.
type Data string

// The answers.
const (
	NoDamage    Data = "no"
	OneDatabase Data = "database"
	Guarded     Data = "yes"
	Unguarded   Data = "unguarded"
)

var dataChoices = []Choice{
	{string(NoDamage), "no, two holders only waste work"},
	{string(OneDatabase), "yes, and all of it is in one database"},
	{string(Guarded), "yes, and the resource can check a version or a token"},
	{string(Unguarded), "yes, and the resource can check nothing"},
}

// GoOn says whether locking must go on while a server is down. It is "" without an answer.
type GoOn string

// The answers.
const (
	MayStop       GoOn = "no"
	AfterFailover GoOn = "failover"
	WithOneDown   GoOn = "yes"
	WithTwoDown   GoOn = "two"
)

var goOnChoices = []Choice{
	{string(MayStop), "no, locking can wait until it is back"},
	{string(AfterFailover), "locking can wait for our existing failover"},
	{string(WithOneDown), "yes, it cannot wait for a failover"},
	{string(WithTwoDown), "yes, even while two are down"},
}

// A Shape says how the jobs of one name start.
type Shape string

// The shapes.
const (
	Random Shape = "random" // as a Poisson process, each at a random client
	Cron   Shape = "cron"   // at fixed times, at all clients together
	Leader Shape = "leader" // one client keeps the lock, and all others wait
)

var shapeChoices = []Choice{
	{string(Random), "at random"},
	{string(Cron), "on all clients together"},
	{string(Leader), "once, as a leader"},
}

// Losers says what a client does if another client has the lock.
type Losers string

// A loser that has waited leaves at once if it finds its job done.
const (
	LosersWait Losers = "wait"
	LosersSkip Losers = "skip"
)

var losersChoices = []Choice{{string(LosersWait), "wait for the lock"}, {string(LosersSkip), "skip the job"}}

// Unanswered returns the fields of the questions that have no answer, unless the advice does not need them.
func (n Numbers) Unanswered() (open []Field) {
	for _, f := range n.fields() {
		if f.Group == Questions && f.value.String() == "" && n.Data != OneDatabase {
			open = append(open, f)
		}
	}
	return open
}

// PresetKey is the key of a preset, among those of the fields.
const PresetKey = "preset"

// presets has the numbers of typical uses. They answer no question.
var presets = []struct {
	Choice
	address string
}{
	{Choice{"jobs", "background jobs"}, ""},
	{Choice{"cron", "a long job from cron"}, "shape=cron,losers=skip,work=40min,rate=3/day,clients=3"},
	{Choice{"leader", "a leader"}, "shape=leader,lease=15s,clients=3"},
	{Choice{"records", "a lock for each order"}, "names=100000,work=5s,rate=7/h"},
	{Choice{"hot", "a hot counter"}, "work=3ms,rate=200/s,clients=50,lease=2s,round-trip=0.5ms"},
}

// Presets returns the words that [PresetKey] takes.
func Presets() (all []Choice) {
	for _, p := range presets {
		all = append(all, p.Choice)
	}
	return all
}

// presetValues returns the texts of a preset, which may be "".
func presetValues(name string) (map[string]string, error) {
	if name = strings.TrimSpace(name); name == "" {
		return nil, nil
	}
	for _, p := range presets {
		if strings.EqualFold(name, p.Word) {
			return splitAddress(p.address)
		}
	}
	return nil, refuse(PresetKey, "%.40q is not one of %s", name, Describe(Presets()))
}
