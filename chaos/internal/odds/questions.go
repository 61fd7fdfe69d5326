package odds

import "strings"

// The questions, each of which is also the Case of the Advice that answers it. The user is never
// prompted for the cost.
const (
	dataQuestion = "Would two holders damage data?"
	goOnQuestion = "Must locking stay available while a server is down?"
	costQuestion = "What does a double run cost?"
)

// Data specifies whether two holders would corrupt data and what the resource can do to prevent it.
// The empty string means that the question is unanswered.
type Data string

// The possible values of [Data].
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
	{string(Unguarded), "yes, but the resource cannot check anything"},
}

// GoOn specifies whether locking must stay available while a server is down. The empty string means
// that the question is unanswered.
type GoOn string

// The possible values of [GoOn].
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

// A Shape is the arrival pattern of the jobs for one lock name.
type Shape string

// The possible values of [Shape].
const (
	Random Shape = "random" // Poisson arrivals, each at a random client
	Cron   Shape = "cron"   // at fixed times, on all clients at once
	Leader Shape = "leader" // one client keeps the lock while the others wait
)

var shapeChoices = []Choice{
	{string(Random), "at random"},
	{string(Cron), "on all clients together"},
	{string(Leader), "once, as a leader"},
}

// Losers specifies what a client does when another client holds the lock.
type Losers string

// The possible values of [Losers]. A client that waited releases the lock immediately if it finds
// its job already done.
const (
	LosersWait Losers = "wait"
	LosersSkip Losers = "skip"
)

var losersChoices = []Choice{{string(LosersWait), "wait for the lock"}, {string(LosersSkip), "skip the job"}}

// Unanswered returns the fields for the unanswered questions, or nil if the advice does not depend
// on them.
func (n Numbers) Unanswered() (open []Field) {
	for _, f := range n.fields() {
		if f.Group == Questions && f.value.String() == "" && n.Data != OneDatabase {
			open = append(open, f)
		}
	}
	return open
}

// PresetKey is the key that selects a preset. It is passed to [Parse] alongside the field keys.
const PresetKey = "preset"

// presets holds the inputs for typical workloads. A preset never answers the questions.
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

// Presets returns the valid values for [PresetKey].
func Presets() (all []Choice) {
	for _, p := range presets {
		all = append(all, p.Choice)
	}
	return all
}

// presetValues returns the field values of the named preset, or nil if name is empty.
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
