// Package schemes provides the locks that the chaos harness compares, from simplest to safest. It
// is an implementation detail of the harness. Each lock depends only on [chaos.Env], so the same
// code runs on real masters and in the simulation.
//
// To add a scheme (see docs/harness/extending.md for an example):
//
//  1. Define it in a new file, and add it to All.
//  2. Run make search SCHEME=NAME.
//  3. Add a column with the results to chaos/internal/sim/expected.go, and run go test ./chaos/internal/sim.
//  4. To run a scenario with the scheme, add the scheme to that scenario's Expect.
package schemes

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/quorumlock/quorumlock/chaos"
)

// All returns all schemes, simplest first.
func All() []chaos.Scheme {
	return []chaos.Scheme{
		noLock,
		localMutex,
		setnx,
		setnxExpire,
		blindDel,
		getThenDel,
		single,
		singleWatchdog,
		singleFailover,
		redlockNaive,
		redlockPublished,
		redlockOne,
		redlockFive,
		redlockSix,
		redlockFourOfFive,
		redlockWatchdog,
		redlockRejoin,
		redlockDrift,
		majoritySemaphore,
		redlockSlots,
		redlockShared,
	}
}

// ByName returns the scheme with the given name. A suffix sets the number of masters: "redlock/7"
// is redlock on seven masters.
func ByName(name string) (chaos.Scheme, error) {
	base, number, counted := strings.Cut(name, "/")
	s, err := chaos.ByName("scheme", All(), base, func(s chaos.Scheme) string { return s.Name })
	if err != nil || !counted {
		return s, err
	}
	masters, err := strconv.Atoi(number)
	if err != nil {
		return s, fmt.Errorf("scheme %q: the number of masters must be 1 to %d, not %q", name, chaos.MaxMasters, number)
	}
	return Resize(s, masters)
}

// Resize returns a copy of s, a scheme from [All], that uses the given number of masters. If the
// number changes, it is appended to the name.
func Resize(s chaos.Scheme, masters int) (chaos.Scheme, error) {
	if masters != s.Masters {
		base := s.Name
		s.Name = fmt.Sprintf("%s/%d", base, masters)
		s.About = fmt.Sprintf("%s with its number of masters set to %d", base, masters)
	}
	return s.On(masters)
}
