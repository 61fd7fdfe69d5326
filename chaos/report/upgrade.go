package report

import (
	"fmt"
	"strings"

	"github.com/quorumlock/quorumlock/chaos"
)

// This file converts results written by version 0.1, which used different names and recorded some
// facts only as free text.

func (k *Key) upgrade() {
	k.Scheme = chaos.CurrentName("scheme", k.Scheme)
	k.Fault = chaos.CurrentName("fault", k.Fault)
	k.Guard = chaos.Guard(chaos.CurrentName("guard", string(k.Guard)))
}

func (r *Results) upgrade() {
	if len(r.Locks) > 0 {
		return // the file is from a later version, and a user's lock can have any name
	}
	for i := range r.Cells {
		r.Cells[i].upgrade()
	}
	for i, m := range r.Measures {
		r.Measures[i].Scheme = chaos.CurrentName("scheme", m.Scheme)
	}
}

func (c *Cell) upgrade() {
	k := c.Key()
	k.upgrade()
	c.Scheme, c.Fault, c.Guard = k.Scheme, k.Fault, k.Guard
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
