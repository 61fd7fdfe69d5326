package odds

import (
	"strings"
	"time"
)

// A Fault is something that goes wrong once, at a random moment.
type Fault int

// Those before Pause affect one master, chosen at random.
const (
	Restart        Fault = iota // it is killed, and comes back empty
	PowerLoss                   // it comes back without the writes since its last fsync
	Death                       // it is killed, and comes back with its data after the outage
	Cut                         // only half of the clients reach it during the outage, and they reach nothing else
	ClockJump                   // its clock jumps ahead
	Partition                   // Restart, while half of the clients cannot reach as many masters as the lock can spare
	Pause                       // a client stands still
	RollingRestart              // Restart of all masters, each as soon as the one before it is back
	AllClocksJump               // ClockJump of all masters at the same moment

	faultCount
)

// A wording has the words for a fault.
type wording struct {
	name   string
	plural string // in the key of its frequency
	event  string // completes "when ..."
	per    string // what has that frequency
}

func (w wording) label() string { return strings.ReplaceAll(w.plural, "-", " ") }

var wordings = [faultCount]wording{
	Restart:        {"restart", "restarts", "a master restarts empty", "master and year"},
	PowerLoss:      {"power", "power-losses", "a master loses power", "master and year"},
	Death:          {"death", "deaths", "a master dies", "master and year"},
	Cut:            {"cut", "cuts", "a master is partitioned", "master and year"},
	ClockJump:      {"clock", "clock-jumps", "a master's clock jumps", "master and year"},
	Partition:      {"partition", "partition-restarts", "a master restarts empty in a partition", "master and year"},
	Pause:          {"pause", "pauses", "a client pauses", "client and year"},
	RollingRestart: {"rolling", "rolling-restarts", "all masters restart empty one by one", "year"},
	AllClocksJump:  {"all-clocks", "all-clock-jumps", "all masters' clocks jump", "year"},
}

func (f Fault) String() string { return wordings[f].name }

// targets returns how many masters or clients have the fault's frequency, each for itself.
func (f Fault) targets(n Numbers, r Row) float64 {
	switch f {
	case Pause:
		return float64(n.Clients)
	case RollingRestart, AllClocksJump:
		return 1
	}
	return float64(r.Masters)
}

// downtime returns how long other servers get no reply from a master that has the fault.
func (f Fault) downtime(n Numbers) time.Duration {
	switch f {
	case Restart, PowerLoss, Partition, RollingRestart:
		return n.Restart
	case Death, Cut:
		return n.Outage
	}
	return 0
}
