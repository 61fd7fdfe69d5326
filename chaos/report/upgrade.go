package report

import (
	"fmt"
	"strings"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/stored"
)

// This file converts stored results that have the names of package stored or the verdict
// "unreached", or that record a plan, a resource or a refused operation only as free text.

func (k *Key) upgrade() {
	k.Scheme = stored.Scheme(k.Scheme)
	k.Fault = stored.Fault(k.Fault)
	k.Guard = chaos.Guard(stored.Guard(string(k.Guard)))
}

func (r *Results) upgrade() {
	if len(r.Locks) > 0 {
		return // such results need no conversion, and a user's lock can have any name
	}
	for i := range r.Cells {
		r.Cells[i].upgrade()
	}
	for i, m := range r.Measures {
		r.Measures[i].Scheme = stored.Scheme(m.Scheme)
	}
}

func (c *Cell) upgrade() {
	k := c.Key()
	k.upgrade()
	c.Scheme, c.Fault, c.Guard = k.Scheme, k.Fault, k.Guard
	c.Replay = upgradeCommand(c.Replay)
	if c.Verdict == "unreached" {
		c.Verdict = chaos.Inconclusive
	}
	if plan, ok := strings.CutPrefix(c.Replay, "make replay PLAN="); ok && c.Plan == "" {
		c.Plan = strings.Trim(plan, "'")
	}
	if _, place, _ := strings.Cut(c.Replay, " RESOURCE="); place == "redis" || place == "postgres" {
		c.Resource = place
	}
}

// upgrade updates the names in s. It also recovers the operation of each refusal from its text,
// which has the form "read: REASON" or "write of VALUE: REASON".
func (s *Story) upgrade() {
	s.Key.upgrade()
	s.Replay = upgradeCommand(s.Replay)
	for i := range s.Events {
		e := &s.Events[i]
		if e.Kind != chaos.Refused || e.Op != "" {
			continue
		}
		op, reason, _ := strings.Cut(e.Text, ": ")
		if op == "read" {
			e.Op, e.Text = chaos.Read, reason
		} else if _, err := fmt.Sscanf(op, "write of %d", &e.Value); err == nil {
			e.Op, e.Text = chaos.Wrote, reason
		}
	}
}

// upgradeCommand updates the names in a make command, so that the command still runs.
func upgradeCommand(command string) string {
	translate := map[string]func(string) string{"SCHEME": stored.Scheme, "FAULT": stored.Fault, "GUARD": stored.Guard}
	words := strings.Split(command, " ")
	for i, word := range words {
		variable, name, ok := strings.Cut(word, "=")
		if current := translate[variable]; ok && current != nil {
			words[i] = variable + "=" + current(name)
		}
	}
	return strings.Join(words, " ")
}
