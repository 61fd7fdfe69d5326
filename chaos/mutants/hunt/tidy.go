package main

import (
	"context"

	"github.com/quorumlock/quorumlock/chaos/sim"
)

// tidying says when a key that is still there after its release, or after its attempt failed, is a violation.
type tidying int

const (
	anyKey   tidying = iota // never: faults may have kept the release from the master, or the acquire until after it
	noReturn                // if the master had confirmed the release, and nothing was under way that may set the key
	noKey                   // always, once the release had time to be repeated
)

const (
	tidyAfter  = sim.TTL / 2 // a release that was lost has been repeated by then, and the key has not expired yet
	tidyChecks = 8
)

// checkLater checks, a number of times, what is left of a grant that was given up.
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

func (w *watch) checkMaster(master int, g *grant) {
	released := g.released[master] // before the GET, whose reply may arrive after that of a later release
	value, ok, err := w.env.Redis.Do(context.Background(), master, "GET", g.name)
	switch {
	case err != nil || !ok || value != g.Value:
	case w.trial.search.tidy == noKey:
		w.trial.violated(tidiness, "master %c keeps the key of a grant that was given up %v ago", 'A'+master, tidyAfter)
	case released && g.open[master] == 0:
		w.trial.violated(tidiness, "a key has come back to master %c after its release", 'A'+master)
	}
}
