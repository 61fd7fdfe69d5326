package sim

import "github.com/quorumlock/quorumlock/chaos"

// Odds records how many random single-fault schedules broke a lock.
type Odds struct {
	Scheme, Fault string
	Broke         int
	Reached       int // schedules where the fault hit while the lock was held or awaited
}

// OddsOfOneFault runs n single-fault schedules, without a guard, for every combination of scheme
// and master fault. A search shows whether a lock can break; the odds show how often it does.
func OddsOfOneFault(schemes []chaos.Scheme, n int) []Odds {
	var cells []Cell
	for _, c := range Cells(schemes, Faults(), []chaos.Guard{chaos.NoGuard}, "") {
		if c.Fault.OfMaster {
			cells = append(cells, c)
		}
	}
	all := make([]Odds, len(cells))
	parallel(len(cells), func(i int) { all[i] = cells[i].odds(n) })
	return all
}

func (c Cell) odds(n int) Odds {
	var r Runner
	defer r.Close()
	o := Odds{Scheme: c.Scheme.Name, Fault: c.Fault.Name}
	for seed := uint64(0); n > 0; seed++ {
		plan := c.Draw(seed)
		if plan.FaultCount() != 1 {
			continue
		}
		n--
		switch r.Run(c.Scheme, plan, nil).Verdict.Outcome {
		case chaos.Breaks:
			o.Broke++
			o.Reached++
		case chaos.Holds:
			o.Reached++
		}
	}
	return o
}
