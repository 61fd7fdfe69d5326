package sim

import (
	"slices"
	"strconv"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
)

// progressCells returns the cells for a progress fault. All are expected to hold, and guards make
// no difference to them.
func progressCells(schemes []chaos.Scheme, f Fault, guards []chaos.Guard) (cells []Cell) {
	searched := []string{"redlock", "redlock-slots"}
	if !f.hasLeader {
		searched = append(searched, "redlock-shared")
	}
	for _, s := range schemes {
		if slices.Contains(searched, s.Base()) && slices.Contains(guards, chaos.NoGuard) {
			cells = append(cells, Cell{
				Scheme:   s,
				Fault:    f,
				Guard:    chaos.NoGuard,
				Workload: chaos.Counter,
				Expected: chaos.Holds,
			})
		}
	}
	return cells
}

// progressSchedules returns the number of schedules to run for a progress cell. Each costs about as
// much as ten ordinary schedules.
func (c Cell) progressSchedules(b Budget) int {
	if b.Brief {
		return (b.Schedules + 49) / 50
	}
	return (b.Schedules + 4) / 5
}

// searchProgress implements Search for a progress fault. It stops at the first break.
func (c Cell) searchProgress(first, stride uint64, n int) (f Finding) {
	var r Runner
	defer r.Close()
	for i := range uint64(n) {
		plan := c.Draw(first + i*stride)
		o := r.Run(c.Scheme, plan, nil)
		f.add(o.finding(plan))
		if stall := o.Verdict.Stall; o.Verdict.Outcome == chaos.Breaks {
			f.Worst = new(r.shrinkService(c.Scheme, plan, stall))
			f.Stall = stall
			f.severity = damage
			break
		}
	}
	return f
}

// shrinkService shortens plan and removes clients and faults for as long as it still fails in the
// same way.
func (r *Runner) shrinkService(scheme chaos.Scheme, plan Plan, failure chaos.Kind) Plan {
	adopt := func(p Plan) bool {
		o := r.Run(scheme, p, nil)
		if o.Verdict.Outcome != chaos.Breaks || o.Verdict.Stall != failure {
			return false
		}
		p.For = min(p.For, o.History[len(o.History)-1].At.Truncate(time.Second)+time.Second)
		plan = p
		return true
	}
	for shrunk := adopt(plan); shrunk; {
		shrunk = false
		for client := plan.Clients; client > 0 && plan.Clients > 1; client-- {
			shrunk = adopt(plan.withoutClient(client)) || shrunk
		}
		for i := range slices.Backward(plan.Faults) {
			shrunk = adopt(plan.withoutFault(i)) || shrunk
		}
	}
	return plan
}

func (p Plan) withoutFault(i int) Plan {
	p.Faults = slices.Delete(slices.Clone(p.Faults), i, i+1)
	return p
}

// withoutClient returns p without the given client and its faults, except those that target a
// master. The remaining clients are renumbered.
func (p Plan) withoutClient(client int) Plan {
	faults := p.Faults
	p.Clients, p.Faults = p.Clients-1, nil
	for _, f := range faults {
		n, _ := strconv.Atoi(f.Client)
		if n >= client {
			f.Client = strconv.Itoa(max(n-1, 1))
		}
		if n != client || f.Master != "" {
			p.Faults = append(p.Faults, f)
		}
	}
	return p
}
