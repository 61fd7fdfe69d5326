package main

import (
	"context"
	"slices"
	"strings"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock"
)

// findingBlocked is the finding code for a [blockage]. It is only a warning, because a job may be
// running under the lock.
const findingBlocked redlock.FindingCode = "blocked-lock"

// findBlockages returns the blocked slots of the locks named by --key. With --shared, a slot whose
// holders are all readers does not count as blocked.
func (d *doctorFlags) findBlockages(ctx context.Context, c connections, health redlock.Health) (all []*blockage, err error) {
	if len(d.keys) == 0 {
		return nil, nil
	}
	locks, err := d.masters.newOperator(c)
	if err != nil {
		return nil, err
	}
	defer locks.Close()
	var cannotGrant []string
	for _, m := range health.Masters {
		// A bad key affects only one lock, and shows up in that lock's status.
		if slices.ContainsFunc(m.Findings, func(f redlock.Finding) bool {
			return f.Code.Severity() != redlock.Warning && f.Code != redlock.FindingBadKey
		}) {
			cannotGrant = append(cannotGrant, m.Node)
		}
	}
	read := func(name string) (found []*blockage) {
		// Per-master errors are recorded in the status.
		status, _ := locks.Status(ctx, name, redlock.WithSlots(d.kind.slots))
		for slot := range status.Slots {
			if b := findBlockage(status, slot, cannotGrant...); b != nil && !(d.kind.shared && b.onlyReaders()) {
				found = append(found, b)
			}
		}
		return found
	}
	for _, name := range d.keys {
		// Competing clients can split the masters briefly, so confirm with a second read.
		if len(read(name)) > 0 && clock.System().Sleep(ctx, settleTime) == nil {
			all = append(all, read(name)...)
		}
	}
	return all, nil
}

func (r *report) addBlockages(all []*blockage, masters *masterFlags) {
	for _, b := range all {
		r.Findings = append(r.Findings, finding{
			Code:     findingBlocked,
			Severity: redlock.Warning,
			Text:     b.cause(),
			Advice:   strings.Join(b.remedies(masters), "\n  -> "),
		})
	}
	if len(all) > 0 && r.status != exitCritical {
		r.Verdict, r.status = "warnings", exitWarning
		r.Summary = all[0].subject() + " cannot be acquired now: it is free on too few masters"
	}
}
