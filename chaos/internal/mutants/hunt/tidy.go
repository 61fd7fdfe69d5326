package main

import (
	"context"

	"github.com/quorumlock/quorumlock/chaos/internal/sim"
)

// A cleanupRule specifies when a key that outlives its release or its failed attempt counts as a
// violation.
//
//   - anyKey permits leftover keys, because faults may have dropped the release or delayed the
//     acquire until after it.
//   - noReturn forbids the key if the master confirmed the release and no request that could set
//     the key was in flight.
//   - noKey always forbids the key, once there has been time to retry the release.
type cleanupRule int

const (
	anyKey cleanupRule = iota
	noReturn
	noKey
)

const (
	// tidyAfter is long enough for a lost release to be retried, but too short for the key to
	// expire.
	tidyAfter  = sim.TTL / 2
	tidyChecks = 8
)

// checkLater checks the given number of times for keys left behind by a released or failed grant.
func (w *watch) checkLater(g *grant, times int) {
	w.env.Clock.AfterFunc(tidyAfter, func() {
		for master := range masterCount {
			w.checkMaster(master, g)
		}
		if times > 1 {
			w.checkLater(g, times-1)
		}
	})
}

// checkMaster records a violation if master still has g's key and the search's cleanup rule forbids
// that.
func (w *watch) checkMaster(master int, g *grant) {
	// Read this before the GET, whose reply may arrive after the reply to a later release.
	released := g.released[master]
	value, ok, err := w.env.Redis.Do(context.Background(), master, "GET", g.name)
	if err != nil || !ok || value != g.Value {
		return
	}
	switch {
	case w.trial.search.tidy == noKey:
		w.trial.violated(tidiness, "master %c keeps the key of a grant that was abandoned %v ago", 'A'+master, tidyAfter)
	case released && g.open[master] == 0:
		w.trial.violated(tidiness, "a key reappeared on master %c after its release", 'A'+master)
	}
}
