package report

import (
	"cmp"
	"fmt"
	"time"

	"github.com/quorumlock/quorumlock/chaos/internal/check/figures"
	"github.com/quorumlock/quorumlock/chaos/internal/english"
	"github.com/quorumlock/quorumlock/redlock"
)

// judgePauses compares the measured process pauses with the default lease. A single long pause
// counts as evidence, but the absence of one in a short sample does not.
func (r Results) judgePauses(c *claim) {
	const minSample = 10 * time.Minute
	longerRun := runAll + " PAUSES=10m" // a short run would replace these results
	if r.Meta.Short {
		longerRun = "make chaos PAUSES=10m"
	}
	if len(r.Pauses) != 2 {
		c.Ruling = untried
		c.Finding = "This run did not measure pauses."
		c.Command = longerRun
		return
	}
	idle, busy := r.Pauses[0], r.Pauses[1]
	round := func(d time.Duration) time.Duration { return d.Round(time.Millisecond) }
	c.Table = [][]string{{"Go process", "idle", "busy"}}
	for i, l := range idle.Leases[:min(len(idle.Leases), len(busy.Leases))] {
		c.Table = append(c.Table, []string{
			fmt.Sprint("pauses longer than a lease of ", l.Lease),
			fmt.Sprint(l.Pauses),
			fmt.Sprint(busy.Leases[i].Pauses),
		})
	}
	watched := min(idle.Watched, busy.Watched)
	c.Method = fmt.Sprintf("A goroutine tried to wake up every millisecond, for %v in each case. In the busy process, %d others saturated the CPUs and generated garbage. "+
		"A short sample can easily miss rare pauses, such as those caused by swapping or a VM migration. "+
		"Also, a pause only has to outlast what remains of the lease.",
		watched.Round(time.Second/10), busy.Workers)
	c.Finding = fmt.Sprintf("The longest pause was %v in an idle Go process, and %v in a busy one. The default lease is %v. ",
		round(idle.Longest), round(busy.Longest), redlock.DefaultTTL)
	switch {
	case idle.Longest > redlock.DefaultTTL:
		c.Ruling = contradicted
		c.Finding += "Even the idle process would have lost its lock."
	case busy.Longest > redlock.DefaultTTL:
		c.Ruling = partly
		c.Finding += "Only the idle process would have kept its lock."
	case watched < minSample:
		c.Ruling = unsettled
		c.Finding += "The measurement was too short to say anything about rare pauses."
		c.Command = longerRun
	default:
		c.Ruling = supported
		c.Finding += "This machine had no long pause during the measurement, but that is not a guarantee."
	}
}

// speedAnswers maps each ruling from judgeDisk to the answer it implies.
var speedAnswers = map[ruling]string{
	supported:    "Yes. In each comparison that had a clear result, a lock in memory was at least twice as fast as a lock on disk.",
	partly:       "Not always. In some comparisons, a lock in memory was at least twice as fast as a lock on disk. In others, it was not.",
	contradicted: "No. In no comparison was a lock in memory clearly twice as fast as a lock on disk.",
	unsettled:    "This run's measurements were too noisy to tell.",
	untried:      "The measurements for this question are missing.",
}

// judgeDisk rules on the claim that an in-memory lock is much faster than one on disk. A comparison
// counts only if measurement noise cannot explain its result.
func (r Results) judgeDisk(c *claim) {
	const maxIdlePause = 50 * time.Millisecond
	if len(r.Disk) == 0 {
		c.Ruling = untried
		c.Finding = "This run did not measure masters that write to disk."
		c.Command = runAll + " NODES=process"
		return
	}
	c.Table = [][]string{{"comparison", "in memory", "on disk", "speedup"}}
	sides := map[side]int{}
	// compare tallies one comparison and adds it to the table. The in-memory lock is faster if a is
	// greater than b.
	compare := func(what, inMemory, onDisk string, a, b figures.Sample) {
		sides[atLeastTwice(a, b)]++
		c.Table = append(c.Table, []string{what, inMemory, onDisk, ratioText(a.Over(b))})
	}
	for i, memory := range r.Disk {
		for j, disk := range r.Disk {
			severalAgainstOne := memory.Callers == disk.Callers && memory.Masters > 1 && disk.Masters == 1
			if i == j || severalAgainstOne {
				what := fmt.Sprintf("locks/s with %s: %s vs. %d with fsync",
					plural(memory.Callers, "caller"), plural(memory.Masters, "master"), disk.Masters)
				compare(what, memory.Memory.Text(0, ""), disk.Fsync.Text(0, ""), memory.Memory, disk.Fsync)
			}
		}
	}
	others := r.comparisonOrSelf()
	onDisk := []string{"Redis with fsync"}
	for i, own := range others.measuresOf(fiveMasters).Latency {
		if own.RoundTripMS > 0 {
			continue // added network delay slows both locks, which hides the cost of the disk
		}
		for _, scheme := range []string{"etcd", "zookeeper", "postgres-row"} {
			if theirs := others.measuresOf(scheme).Latency; i < len(theirs) {
				onDisk = appendUnique(onDisk, others.system(scheme))
				what := fmt.Sprintf("time to acquire at +%.0f ms: Redlock vs. %s",
					own.RoundTripMS, others.system(scheme))
				ownMS, theirMS := own.AcquireMS, theirs[i].AcquireMS
				compare(what, ownMS.Text(2, " ms"), theirMS.Text(2, " ms"), theirMS, ownMS)
			}
		}
	}
	c.Ruling = weigh(sides)
	noisy := sides[control]
	total := sides[control] + sides[inFavor] + sides[against]
	c.Finding = fmt.Sprintf("Redis in memory was at least twice as fast as a lock on disk in %d of %s, and fell short of that in %d.",
		sides[inFavor], plural(total, "comparison"), sides[against])
	c.Finding += textIf(noisy > 0, " The others were too noisy to tell.") +
		" The locks on disk used " + english.List(onDisk) + "."
	if 2*noisy > total {
		c.Ruling = unsettled
	}
	// Idle pauses are measured right after the disk, so a long one suggests that the machine was
	// busy.
	if len(r.Pauses) > 0 && r.Pauses[0].Longest > maxIdlePause {
		c.Ruling = unsettled
		c.Finding += " Waiting for a CPU may have hidden the cost of the disk."
	}
	if c.Ruling == unsettled {
		c.Command = runAll + " NODES=process"
	}
	c.Method = english.Sentences(`"Far more" is taken to mean at least twice as many.`,
		"All servers share one machine and its temporary folder, so your CPUs and disk will give different ratios.",
		textIf(r.Comparison != nil, "The other systems had one caller, and disk use is not the only difference. PostgreSQL had no replica. "+
			"Its advisory lock does not count, because that lock writes nothing to disk."),
		"The run does not test his figure of hundreds of thousands per second.")
}

func ratioText(ratio float64) string {
	return cmp.Or(textIf(ratio > 0, fmt.Sprintf("%.1f", ratio)), figures.TooNoisy)
}

// atLeastTwice returns inFavor if a is at least twice b, against if it is not, and control if noise
// could explain the result.
func atLeastTwice(a, b figures.Sample) side {
	const factor = 2
	switch {
	case a.Median >= factor*b.Median && a.Median-a.Noise > b.Median+b.Noise:
		return inFavor
	case a.Median+a.Noise < factor*(b.Median-b.Noise):
		return against
	}
	return control
}

// compareOneAndFive adds a table to c that compares the cost and availability of one and five
// masters. If a measurement is missing, it sets c.Command instead.
func (r Results) compareOneAndFive(c *claim) {
	if others := r.comparisonOrSelf(); len(others.measuresOf(oneMaster).Latency) > 0 {
		r = others // use the same figures as docs/results/comparison.md
	}
	one, five := r.measuresOf(oneMaster), r.measuresOf(fiveMasters)
	if len(one.Latency) == 0 || len(five.Latency) == 0 {
		c.Command = runAll
		return
	}
	c.Table = [][]string{
		{"the same client", "one master", "five"},
		{"time to acquire", one.Latency[0].AcquireMS.Text(2, " ms"), five.Latency[0].AcquireMS.Text(2, " ms")},
		{"round trips", one.RoundTrips(), five.RoundTrips()},
		{"granted with one master down", one.WithDown(1).String(), five.WithDown(1).String()},
	}
}
