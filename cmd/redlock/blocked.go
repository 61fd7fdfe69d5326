package main

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// A blockage describes a slot that no client can acquire, even though a quorum of masters is
// working and no holder is visible on a quorum. There is no way to tell whether the keys are
// leftovers or belong to a holder whose other keys are on the failing masters.
type blockage struct {
	name           string
	slot           int
	holders        []redlock.Holder
	taken, failing []string // master names
	free, quorum   int
}

// findBlockage returns the blockage of the given slot, or nil if the slot is not blocked.
// cannotGrant lists masters that serve reads but cannot grant locks.
func findBlockage(status redlock.Status, number int, cannotGrant ...string) *blockage {
	slot := status.Slots[number]
	b := &blockage{name: status.Name, slot: number, holders: slot.Holders, quorum: status.Quorum}
	for _, m := range slot.Masters {
		switch {
		case m.State == redlock.StateUnknown || slices.Contains(cannotGrant, m.Master):
			b.failing = append(b.failing, m.Master)
		case m.State == redlock.StateFree:
			b.free++
		default:
			b.taken = append(b.taken, m.Master)
		}
	}
	inUse := slot.State == redlock.StateHeld || slot.State == redlock.StateReserved
	working := b.free + len(b.taken)
	if inUse || b.free >= b.quorum || working < b.quorum {
		return nil
	}
	return b
}

func (b *blockage) subject() string {
	if b.slot > 0 {
		return fmt.Sprintf("slot %d of lock %q", b.slot, b.name)
	}
	return fmt.Sprintf("lock %q", b.name)
}

func (b *blockage) cause() string {
	text := fmt.Sprintf("%s needs %d free masters but has %d: its key is on %s",
		b.subject(), b.quorum, b.free, strings.Join(b.taken, ", "))
	if len(b.failing) > 0 {
		text += ", and " + strings.Join(b.failing, ", ") + " cannot grant the lock"
	}
	return text
}

func (b *blockage) onlyReaders() bool {
	notReader := func(h redlock.Holder) bool { return h.Kind != redlock.HolderReader }
	return len(b.holders) > 0 && !slices.ContainsFunc(b.holders, notReader)
}

// remedies returns the ways to clear the blockage, safest first.
func (b *blockage) remedies(masters *masterFlags) []string {
	all := []string{"wait until the keys are released or expire"}
	if len(b.failing) > 0 {
		all[0] = "fix " + strings.Join(b.failing, ", ") + "; or " + all[0]
	}
	key := transport.SlotKey(b.name, b.slot)
	deletion := fmt.Sprintf("run this on %s:\n  %s", strings.Join(b.taken, ", "), masters.deleteLine(key))
	notExclusive := func(h redlock.Holder) bool { return h.Kind != redlock.HolderExclusive }
	switch {
	case len(b.holders) == 0:
		return append(all, "if no job holds the lock, "+deletion)
	case b.onlyReaders():
		return append(all, "if you are sure that all readers have exited, "+deletion)
	case slices.ContainsFunc(b.holders, notExclusive):
		return append(all, "stop all programs that use this key, move any data that you need to another key, and then "+deletion)
	}
	for _, h := range b.holders {
		condition := fmt.Sprintf("if you are sure that the job run by %v has exited", h)
		flags := []string{"--dead-at-my-risk"}
		if h.Finished {
			condition = fmt.Sprintf("if it is safe to run the job again now, despite %v", h)
			flags = []string{"--finished"}
		}
		// The suggested command has no --token, so it would also revoke a later holder.
		condition += ", and if no other job has taken the lock since"
		if h.Owner != "" {
			flags = append(flags, "--owner", h.Owner)
		}
		flags = append(flags, "--slot", fmt.Sprint(b.slot), "--all")
		all = append(all, condition+":\n  "+masters.commandLine("revoke", b.name, flags...))
	}
	return slices.Compact(all)
}

// deleteLine returns a command that deletes key on one master, leaving the operator to add the
// address and password. The command selects the database unless all masters use database 0, because
// another database may hold a live lock of the same name. If the masters use different databases,
// there is one line for each.
func (f *masterFlags) deleteLine(key string) string {
	addrs := map[int][]string{} // keyed by database
	list, _ := f.readList()     // already succeeded when the command connected
	for _, url := range list.urls {
		if o, err := redlock.ParseURL(url); err == nil {
			addrs[o.DB] = append(addrs[o.DB], o.Addr)
		}
	}
	if len(addrs) == 1 && addrs[0] != nil { // database 0 is redis-cli's default
		return shellLine("redis-cli", "DEL", key)
	}
	var lines []string
	for _, db := range slices.Sorted(maps.Keys(addrs)) {
		line := shellLine("redis-cli", "-n", fmt.Sprint(db), "DEL", key)
		if len(addrs) > 1 {
			line += "    # for " + strings.Join(addrs[db], ", ")
		}
		lines = append(lines, line)
	}
	return cmp.Or(strings.Join(lines, "\n  "), shellLine("redis-cli", "-n", "DATABASE", "DEL", key))
}

// adviceOn returns operator advice for the slots starting at first. It covers only what the tables
// of redlock status do not already show.
func (f *masterFlags) adviceOn(status redlock.Status, first int) (all []string) {
	held := func(m redlock.MasterStatus) bool { return m.State == redlock.StateHeld }
	redirects := func(m redlock.MasterStatus) bool { return transport.Redirects(m.Err) }
	for number := first; number < len(status.Slots); number++ {
		slot := status.Slots[number]
		all = append(all, describeFailures(transport.SlotKey(status.Name, number), slot.Holders...)...)
		hasStrayKey := slot.State == redlock.StateFree && slices.ContainsFunc(slot.Masters, held)
		firstKnown := status.Slots[first].State != redlock.StateUnknown
		switch b := findBlockage(status, number); {
		case b != nil:
			all = append(all, b.cause()+"\n  -> "+strings.Join(b.remedies(f), "\n  -> "))
		case number == first && slices.ContainsFunc(slot.Masters, redirects):
			return append(all, "this lock is on another shard of the cluster\n  -> use the address that follows MOVED as the master")
		case number > first && (hasStrayKey || slot.State == redlock.StateUnknown && firstKnown):
			all = append(all, fmt.Sprintf("slot %d is %s\n  -> to see its state on each master, run:\n  %s",
				number, slot.Summary, f.commandLine("status", transport.SlotKey(status.Name, number))))
		}
	}
	return all
}
