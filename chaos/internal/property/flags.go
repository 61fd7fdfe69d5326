//go:build unix

package property

// This file reads the command line of the test binary.

import (
	"errors"
	"flag"
	"fmt"

	"github.com/quorumlock/quorumlock/internal/servers/cmdline"
)

// Flags are the settings of one run of the properties.
type Flags struct {
	Nodes   string // the kind of masters, or "" for a kind that needs no download
	Scripts int    // how many random scripts run on real servers
	Summary string // the file for the Markdown summary, if any

	Checks int    // how many cases rapid generates in each search
	Seed   uint64 // rapid's seed
}

// DefaultChecks is how many cases a search has in make test. make properties asks for more.
const DefaultChecks = 200

// ParseFlags defines the properties' flags and parses the command line. Call it only once.
func ParseFlags(defaultNodes string) Flags {
	var f Flags
	flag.StringVar(&f.Nodes, "nodes", defaultNodes,
		"kind of masters: auto, process, docker or embedded (default: process if available, otherwise embedded)")
	flag.IntVar(&f.Scripts, "scripts", 0, "number of random scripts to run on servers, in addition to the shrunk ones")
	flag.StringVar(&f.Summary, "summary", "", "also write a Markdown summary of the results to this file")
	setRapidDefaults()

	flag.Parse()

	f.Checks = flag.Lookup("rapid.checks").Value.(flag.Getter).Get().(int)
	f.Seed = flag.Lookup("rapid.seed").Value.(flag.Getter).Get().(uint64)
	return f
}

// setRapidDefaults sets rapid's flags, which the command line can still override.
func setRapidDefaults() {
	err := errors.Join(
		flag.Set("rapid.seed", "1"),
		flag.Set("rapid.checks", fmt.Sprint(DefaultChecks)),
		flag.Set("rapid.shrinktime", "10m"), // otherwise a busy machine leaves needless steps in a script
		flag.Set("rapid.nofailfile", "true"),
	)
	if err != nil {
		panic(err)
	}
}

// ReproduceCommand returns a command that generates the same scripts. SEED is one less than rapid's
// seed, because rapid treats 0 as a request for a random seed.
func (f Flags) ReproduceCommand() string {
	command := fmt.Sprintf("make properties SEED=%d", f.Seed-1)
	if f.Nodes != "" {
		command += " " + cmdline.Setting("NODES", f.Nodes)
	}
	return command
}
