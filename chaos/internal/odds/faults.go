package odds

import (
	"strings"
	"time"
)

// A Fault is a failure that occurs once, at a random time.
type Fault int

// The modeled faults. Those listed before Pause affect a single master, chosen at random.
const (
	// Restart kills the master, which has no append-only file and comes back empty.
	Restart Fault = iota
	// PowerLoss brings the master back without the writes made since its last fsync.
	PowerLoss
	// Death kills the master, which comes back with its data after the outage.
	Death
	// Cut is a network partition that lasts for the outage. Only half of the clients can reach the
	// master, and they can reach nothing else.
	Cut
	// ClockJump steps the master's clock forward.
	ClockJump
	// Partition is a Restart while half of the clients can reach only a bare quorum of masters.
	Partition
	// Pause suspends a client.
	Pause
	// RollingRestart is a Restart of every master, each as soon as the previous one is back.
	RollingRestart
	// AllClocksJump is a simultaneous ClockJump on every master.
	AllClocksJump

	faultCount
)

// A wording holds the phrases that describe a fault.
type wording struct {
	name   string
	plural string // used in the key of the fault's frequency field
	event  string // completes "when ..."
	per    string // unit of the frequency; completes "per ..."
}

func (w wording) label() string { return strings.ReplaceAll(w.plural, "-", " ") }

var wordings = [faultCount]wording{
	Restart:        {"restart", "restarts", "a master restarts empty", "master per year"},
	PowerLoss:      {"power", "power-losses", "a master loses power", "master per year"},
	Death:          {"death", "deaths", "a master dies", "master per year"},
	Cut:            {"cut", "cuts", "a master is partitioned", "master per year"},
	ClockJump:      {"clock", "clock-jumps", "a master's clock jumps", "master per year"},
	Partition:      {"partition", "partition-restarts", "a master restarts empty during a partition", "master per year"},
	Pause:          {"pause", "pauses", "a client pauses", "client per year"},
	RollingRestart: {"rolling", "rolling-restarts", "all masters restart empty one by one", "year"},
	AllClocksJump:  {"all-clocks", "all-clock-jumps", "all masters' clocks jump", "year"},
}

// String returns the fault's short name, such as "restart".
func (f Fault) String() string { return wordings[f].name }

func (f Fault) restartsEmpty() bool { return f == Restart || f == Partition || f == RollingRestart }

// targets returns the number of masters or clients to which the fault's frequency applies
// individually.
func (f Fault) targets(n Numbers, r Row) float64 {
	switch f {
	case Pause:
		return float64(n.Clients)
	case RollingRestart, AllClocksJump:
		return 1
	}
	return float64(r.Masters)
}

// downtime returns how long the fault makes a master unresponsive to other servers.
func (f Fault) downtime(n Numbers) time.Duration {
	switch f {
	case Restart, PowerLoss, Partition, RollingRestart:
		return n.Restart
	case Death, Cut:
		return n.Outage
	}
	return 0
}
