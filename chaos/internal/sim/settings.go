package sim

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/redlock"
)

// Settings returns the words that [Plan.String] places between the seed and the faults.
func (p Plan) Settings() (words []string) {
	add := func(set bool, word string) {
		if set {
			words = append(words, word)
		}
	}
	add(p.Waits, "waits")
	add(p.Callers > 0, "callers="+strconv.Itoa(p.Callers))
	add(p.Bare, "bare")
	add(p.Leads, "leads")
	add(p.For > 0, "for="+p.For.String())
	add(p.Lease > 0, "lease="+p.Lease.String())
	add(p.Rest > 0, "rest="+p.Rest.String())
	return append(words, sentinelWords(p.Sentinel)...)
}

// parseSetting parses one word produced by [Plan.Settings].
func (p *Plan) parseSetting(word string) error {
	name, value, _ := strings.Cut(word, "=")
	d, _ := time.ParseDuration(value)
	inRange := d > 0 && d <= time.Hour
	switch {
	case isSentinelSetting(name):
		return p.parseSentinel(word)
	case word == "waits":
		p.Waits = true
	case name == "callers":
		p.Callers, _ = strconv.Atoi(value)
		if p.Callers < 1 || p.Callers > maxCallers {
			return fmt.Errorf("%q: a client can have 1 to %d callers", word, maxCallers)
		}
	case word == "bare":
		p.Bare = true
	case word == "leads":
		p.Leads = true
	case name == "for" && inRange:
		p.For = d
	case name == "lease" && inRange && d >= redlock.MinTTL:
		p.Lease = d
	case name == "rest" && inRange:
		p.Rest = d
	default:
		return fmt.Errorf("%q: expected a fault (CLIENT@WHEN:FAULT), waits, callers=N, bare, leads, sentinel, or a duration of at most 1h after for=, lease= (at least %v) or rest=",
			word, redlock.MinTTL)
	}
	return nil
}

// checkSettings returns an error if the settings conflict with each other or with the faults.
func (p Plan) checkSettings() error {
	if !p.checksProgress() && (p.Service != Service{} || p.Clients > maxClients) {
		return fmt.Errorf("for= is required with leads, lease=, rest= or more than %d clients", maxClients)
	}
	if p.Callers > 1 && (!p.Waits || p.checksProgress() || p.Guard == chaos.GuardMark) {
		return fmt.Errorf("callers= requires waits, and works neither with for= nor with the guard %s", chaos.GuardMark)
	}
	for _, f := range p.Faults {
		if p.checksProgress() && !hasProgressBounds(f.Fault) {
			return fmt.Errorf("a plan with for= checks progress, which is not guaranteed under the fault %s", f.Fault)
		}
	}
	return nil
}

// Fits returns an error if the plan cannot be run with scheme.
func (p Plan) Fits(scheme chaos.Scheme) error {
	scheme, err := scheme.On(cmp.Or(p.Masters, scheme.Masters))
	if err != nil {
		return err
	}
	if p.checksProgress() && !scheme.Waits {
		return errors.New("the lock " + scheme.Name + " does not support waiting, so the simulation cannot check its progress")
	}
	if p.Callers > 1 && (!scheme.HasHolders || scheme.SeveralHolders) {
		return errors.New("callers= needs one of this project's ordinary locks, and " + scheme.Name + " is not one")
	}
	for _, f := range p.Faults {
		if f.Master >= MasterName(max(scheme.Masters, usualMasters)) {
			return fmt.Errorf("fault %q: the lock %s has no master %s", f, scheme.Name, f.Master)
		}
	}
	if p.Sentinel != nil {
		return p.Sentinel.Fits(scheme)
	}
	return nil
}

// usualMasters is the number of masters that any plan may refer to, so that the same plan can be
// run against both a five-master lock and a single-master lock.
const usualMasters = 5
