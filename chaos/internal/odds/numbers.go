package odds

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
)

// Numbers holds all inputs to the calculation. [Fields] describes each of them. In JSON, Numbers is
// encoded as the single string returned by [Numbers.Address].
type Numbers struct {
	Data       Data
	GoOn       GoOn
	Cost       float64 // per double run
	ServerCost float64 // per year

	Shape            Shape
	Losers           Losers
	Names            int
	Duplicates       float64 // fraction of jobs delivered to two clients
	Lease, Work      time.Duration
	Rate             float64 // jobs per second per lock name
	Clients, Masters int
	RoundTrip, Lag   time.Duration

	Pause, ClockStep, Restart, Outage, DownAfter, Fsync time.Duration

	Seed    uint64
	PerYear [faultCount]float64 // fault frequencies: per master, per client, or in total for a fault of all masters

	// These record which inputs the user gave, because an explicit 0 differs from no value.
	hasCost      bool
	hasFrequency [faultCount]bool
}

// A Group is a section of the input form.
type Group string

// The groups that a [Field] can belong to.
const (
	Questions Group = "questions"
	Main      Group = "main"
	Sizes     Group = "fault"
	Yearly    Group = "yearly"
)

// A Field describes one input. Each field is available as a flag, a make variable, a form input,
// and a component of [Numbers.Address].
type Field struct {
	Key     string `json:"key"`
	Label   string `json:"label"`
	Help    string `json:"help"`
	Default string `json:"default"`
	Group   Group  `json:"group"`

	value value
}

// Choices returns the keywords that f accepts, or nil if f is numeric.
func (f Field) Choices() []Choice {
	if w, ok := f.value.(word); ok {
		return w.choices
	}
	return nil
}

// Fields returns a description of every input.
func Fields() []Field { return new(Numbers).fields() }

const (
	day        = 24 * time.Hour
	maxMasters = 7
)

// fields returns all fields, with their values bound to n.
func (n *Numbers) fields() []Field {
	const ms = time.Millisecond
	all := []Field{
		{"data", dataQuestion, "whether two holders would corrupt data", "", Questions, word{(*string)(&n.Data), dataChoices}},
		{"go-on", goOnQuestion, "whether locking must stay available while a server is down", "", Questions, word{(*string)(&n.GoOn), goOnChoices}},
		{"cost", "double run", "the cost of one double run, if you want it weighed against the cost of servers", "", Sizes, money{&n.Cost, &n.hasCost}},
		{"shape", "jobs start", "how the jobs start", string(Random), Main, word{(*string)(&n.Shape), shapeChoices}},
		{"losers", "losers", "what a client does if another holds the lock", string(LosersWait), Main, word{(*string)(&n.Losers), losersChoices}},
		{"names", "names", "the number of locks with this workload", "1", Main, count{&n.Names, 1, 1e9}},
		{"lease", "lease", "the lock's TTL; the holder extends it every TTL/3", "30s", Main, duration{&n.Lease, redlock.MinTTL, day}},
		{"work", "work", "how long a job holds the lock", "2s", Main, duration{&n.Work, 10 * time.Microsecond, day}},
		{"rate", "jobs", "the job rate for one lock across all clients, per s, min, h or day", "6/min", Main, rate{&n.Rate}},
		{"clients", "clients", "the number of processes using the lock", "4", Main, count{&n.Clients, 2, 1e6}},
		{"duplicates", "duplicates", "the fraction of random jobs delivered to two clients at once, such as 0.1", "0", Sizes, share{&n.Duplicates}},
		{"round-trip", "round trip", "the round-trip time between a client and a master", "2ms", Main, duration{&n.RoundTrip, 10 * time.Microsecond, 10 * time.Second}},
		{"lag", "replica lag", "how far a replica is behind its master", "2ms", Sizes, duration{&n.Lag, 0, time.Hour}},
		{"masters", "your masters", "an additional number of masters to show in the table", "5", Sizes, count{&n.Masters, 1, maxMasters}},
		{"pause", "pause", "how long a client's pause lasts", "1min", Sizes, duration{&n.Pause, ms, time.Hour}},
		{"clock-step", "clock jump", "how far a master's clock jumps ahead", "1min", Sizes, duration{&n.ClockStep, ms, 365 * day}},
		{"restart", "restart", "how long a master is down during a restart or a power loss", "100ms", Sizes, duration{&n.Restart, ms, time.Hour}},
		{"outage", "outage", "how long a master stays down or partitioned", "1min", Sizes, duration{&n.Outage, ms, time.Hour}},
		{"down-after", "down-after", "Sentinel's down-after-milliseconds", "30s", Sizes, duration{&n.DownAfter, 100 * ms, time.Hour}},
		{"fsync", "fsync", "a master's fsync interval; 0 for appendfsync always", "1s", Sizes, duration{&n.Fsync, 0, time.Hour}},
		{"server-cost", "server", "the yearly cost of one server", "1000", Sizes, money{&n.ServerCost, nil}},
		{"seed", "seed", "the random seed for the simulated runs", "0", "", seed{&n.Seed}},
	}
	for f, w := range wordings {
		all = append(all, Field{
			Key:   w.plural + "-per-year",
			Label: w.label(),
			Help:  fmt.Sprintf("how often %s, per %s", w.event, w.per),
			Group: Yearly,
			value: frequency{&n.PerYear[f], &n.hasFrequency[f]},
		})
	}
	return all
}

// A FieldError describes why an input is invalid.
type FieldError struct{ Key, Problem string }

func (e *FieldError) Error() string { return e.Key + ": " + e.Problem }

func refuse(key, format string, args ...any) error {
	return &FieldError{key, fmt.Sprintf(format, args...)}
}

// Defaults returns the inputs used when none are specified.
func Defaults() Numbers {
	n, _ := Parse(nil) // a test checks the error
	return n
}

// Parse parses and validates values, which is keyed by [Field.Key]. A missing or empty value falls
// back to the preset named under [PresetKey], and then to the field's default. Any error is of type
// [*FieldError].
func Parse(values map[string]string) (Numbers, error) {
	preset, err := presetValues(values[PresetKey])
	if err != nil {
		return Numbers{}, err
	}
	var n Numbers
	keys := []string{PresetKey}
	for _, f := range n.fields() {
		keys = append(keys, f.Key)
		text := cmp.Or(strings.TrimSpace(values[f.Key]), preset[f.Key], f.Default)
		if text == "" {
			continue
		}
		if err := f.value.set(text); err != nil {
			return Numbers{}, refuse(f.Key, "%.40q %v", text, err)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(values)) {
		if !slices.Contains(keys, key) {
			return Numbers{}, refuse(fmt.Sprintf("%.40q", key),
				"unknown setting; choose from %s", strings.Join(keys, ", "))
		}
	}
	if err := n.check(); err != nil {
		return Numbers{}, err
	}
	return n, nil
}

const (
	minTripsPerLease = 10   // leaves time to acquire and extend
	maxLoad          = 0.95 // a queue grows without bound as the load approaches 1
	maxRate          = 1e6  // jobs per second
)

// check returns an error if the inputs are inconsistent with each other.
func (n Numbers) check() error {
	switch {
	case n.Lease < minTripsPerLease*n.RoundTrip:
		return refuse("round-trip", "%s is too long for a lease of %s: to acquire and extend in time, the lease must last %d round trips, "+
			"so raise it to at least %s. A dead holder then blocks others that long",
			Duration(n.RoundTrip), Duration(n.Lease), minTripsPerLease, Duration(roundUp(minTripsPerLease*n.RoundTrip)))
	case n.queues() && n.load() > maxLoad:
		return refuse("rate", "%s is more work than one lock can handle on any setup: a job takes %s and a handover takes two round trips of %s, "+
			"so the limit is %s. Use a conditional update, which needs no lock, or split the lock, or batch the jobs. If the jobs use many locks, "+
			"specify the rate per lock",
			rateText(n.Rate), Duration(n.Work), Duration(n.RoundTrip), rateText(maxLoad/n.jobTime().Seconds()))
	case n.Rate > maxRate:
		return refuse("rate", "is more than %s", rateText(maxRate))
	case n.DownAfter%time.Millisecond != 0:
		return refuse("down-after", "Sentinel accepts only whole milliseconds")
	}
	return nil
}

// waits reports whether a client waits when the lock is held.
func (n Numbers) waits() bool { return n.Losers == LosersWait || n.Shape == Leader }

// queues reports whether jobs can pile up.
func (n Numbers) queues() bool { return n.Losers == LosersWait && n.Shape != Leader }

// hold returns how long a holder keeps the lock. A leader's term is taken to be a day or ten
// leases, whichever is longer.
func (n Numbers) hold() time.Duration {
	if n.Shape == Leader {
		return max(day, 10*n.Lease)
	}
	return n.Work
}

// jobTime returns the time between consecutive grants while clients are waiting. A handover takes
// two round trips.
func (n Numbers) jobTime() time.Duration { return n.hold() + 2*n.RoundTrip }

// load returns the fraction of time that the lock is in use.
func (n Numbers) load() float64 { return n.Rate * n.jobTime().Seconds() }

// yearly reports whether any fault has a nonzero yearly frequency.
func (n Numbers) yearly() bool { return n.PerYear != [faultCount]float64{} }

// yearlyFaults returns the faults with a nonzero yearly frequency.
func (n Numbers) yearlyFaults() (all []Fault) {
	for f := range faultCount {
		if n.PerYear[f] > 0 {
			all = append(all, f)
		}
	}
	return all
}

// Options returns the client options that the model assumes. All other options keep their defaults.
func (n Numbers) Options() []redlock.Option {
	return []redlock.Option{
		redlock.WithTTL(n.Lease),
		redlock.WithAutoExtend(redlock.NoLimit),
		redlock.WithMasterTimeout(n.masterTimeout()),
	}
}

// masterTimeout returns the default master timeout, raised if the round trip requires it.
func (n Numbers) masterTimeout() time.Duration { return max(n.defaultTimeout(), 4*n.RoundTrip) }

// defaultTimeout returns the default for [redlock.WithMasterTimeout] with multiple masters. With a
// single master, the default is at least as long.
func (n Numbers) defaultTimeout() time.Duration {
	return max(min(n.Lease/20, 500*time.Millisecond), 5*time.Millisecond)
}

// Values returns n in the form accepted by [Parse].
func (n Numbers) Values() map[string]string {
	values := map[string]string{}
	for _, f := range n.fields() {
		values[f.Key] = f.value.String()
	}
	return values
}

// Address encodes n as comma-separated key=value pairs that can appear unescaped in a URL. Default
// values are included, so that the address keeps its meaning if the defaults change.
func (n Numbers) Address() string {
	var pairs []string
	for _, f := range n.fields() {
		if text := f.value.String(); text != "" {
			pairs = append(pairs, f.Key+"="+text)
		}
	}
	return strings.Join(pairs, ",")
}

// ParseAddress parses a string in the format of [Numbers.Address]. Keys may be omitted.
func ParseAddress(address string) (Numbers, error) {
	values, err := splitAddress(address)
	if err != nil {
		return Numbers{}, err
	}
	return Parse(values)
}

func splitAddress(address string) (map[string]string, error) {
	values := map[string]string{}
	for pair := range strings.FieldsFuncSeq(address, func(r rune) bool { return r == ',' }) {
		key, text, ok := strings.Cut(pair, "=")
		if !ok {
			return nil, refuse("numbers", "%.40q is not NAME=VALUE, such as lease=30s", pair)
		}
		if _, twice := values[key]; twice {
			return nil, refuse("numbers", "%.40q is given twice", key)
		}
		values[key] = text
	}
	return values, nil
}

// MarshalText implements encoding.TextMarshaler.
func (n Numbers) MarshalText() ([]byte, error) { return []byte(n.Address()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (n *Numbers) UnmarshalText(text []byte) (err error) {
	*n, err = ParseAddress(string(text))
	return err
}
