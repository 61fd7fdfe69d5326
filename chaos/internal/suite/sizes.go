//go:build unix

package suite

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/scenarios"
	"github.com/quorumlock/quorumlock/chaos/internal/schemes"
	"github.com/quorumlock/quorumlock/chaos/internal/sim"
)

// This file adapts locks to run on a different number of masters than their default.

// OnGiven adapts s to the given number of existing masters; 0 means that the harness starts its
// own. The returned scheme uses all of the masters if possible, unless its name specifies a number,
// as in "redlock/3".
func OnGiven(s chaos.Scheme, given int) (chaos.Scheme, error) {
	switch {
	case given == 0 || s.Program != "": // a lock program's size is determined by probing
		return s, nil
	case s.Resizable() && s.Name == s.Base():
		return schemes.Resize(s, given)
	case s.Masters > given:
		return s, fmt.Errorf("the lock %s needs %d masters, but the run has only %d", s.Name, s.Masters, given)
	}
	return s, nil
}

// schemes returns the selected schemes that can run on the available masters.
func (sel selection) schemes() (allowed []chaos.Scheme, err error) {
	all, err := sel.selected()
	if err != nil {
		return nil, err
	}
	for _, s := range all {
		if s, err := OnGiven(s, sel.given); err == nil {
			allowed = append(allowed, s)
		} else if sel.Scheme != "" {
			return nil, err
		}
	}
	return allowed, nil
}

// withResized adds a resized scheme, such as redlock/3, to a scenario written for its base scheme.
// The outcome may depend on the number of masters, so the expectation is computed by simulation.
// The fits result is false if the script cannot run to completion with that many masters.
func withResized(s chaos.Scenario, scheme chaos.Scheme) (_ chaos.Scenario, fits bool) {
	guards := s.Guards(scheme.Base())
	if scheme.Name == scheme.Base() || len(guards) == 0 {
		return s, true
	}
	if scheme.Masters < s.MinServers {
		return s, false
	}
	expect := chaos.Expectation{}
	for _, guard := range guards {
		_, verdict, err := sim.Play(s, scheme, guard, nil)
		if err != nil {
			return s, false
		}
		expect[guard] = verdict.Outcome
	}
	s.Expect = maps.Clone(s.Expect)
	s.Expect[scheme.Name] = expect
	return s, true
}

// printLeftOut lists the selected locks and scenarios that are skipped because they need a
// different number of masters.
func (sel selection) printLeftOut(w io.Writer) error {
	locks, err := sel.selected()
	if err != nil {
		return err
	}
	all, err := choose(scenarios.WithRules(), sel.Scenario, scenarios.ByName)
	if err != nil {
		return err
	}
	for _, scheme := range locks {
		scheme, err := OnGiven(scheme, sel.given)
		var unfit []string
		for _, s := range all {
			if _, fits := withResized(s, scheme); err == nil && !fits {
				unfit = append(unfit, s.Name)
			}
		}
		isTested := slices.ContainsFunc(all, func(s chaos.Scenario) bool {
			return len(s.Guards(scheme.Base())) > 0
		})
		if err != nil && isTested {
			fmt.Fprintf(w, "skipped: %v\n", err)
		} else if len(unfit) > 0 {
			fmt.Fprintf(w, "skipped for %s (a different number of masters is required): %s\n",
				scheme.Name, strings.Join(unfit, ", "))
		}
	}
	return nil
}
