package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/chaos/check/figures"
	"github.com/quorumlock/quorumlock/redlock"
)

// judgePauses compares the pauses with the default lease. One long pause is evidence, but a short sample without one is not.
func (r Results) judgePauses(c *claim) {
	const enough, longer = 10 * time.Minute, "make chaos PAUSES=10m"
	if len(r.Pauses) != 2 {
		c.Ruling, c.Finding, c.Command = untried, "This run measured no pauses.", longer
		return
	}
	idle, busy := r.Pauses[0], r.Pauses[1]
	short := func(d time.Duration) time.Duration { return d.Round(time.Millisecond) }
	c.Table = [][]string{{"Go process", "idle", "busy"}}
	for i, l := range idle.Leases[:min(len(idle.Leases), len(busy.Leases))] {
		c.Table = append(c.Table, []string{fmt.Sprint("pauses over a lease of ", l.Lease), fmt.Sprint(l.Pauses), fmt.Sprint(busy.Leases[i].Pauses)})
	}
	watched := min(idle.Watched, busy.Watched)
	c.Method = fmt.Sprintf("A goroutine asked to run every millisecond, for %v in each case. In the busy process, %d others filled all CPUs and made garbage. "+
		"A sample can easily miss a pause that is rarer than its own length, as from swapping or the move of a virtual machine. "+
		"A pause also needs to outlast only the rest of a lease.", watched.Round(time.Second/10), busy.Workers)
	c.Finding = fmt.Sprintf("The longest pause of a Go process was %v when it was idle, and %v when it was busy. For comparison, the default lease "+
		"of this project's client is %v. ",
		short(idle.Longest), short(busy.Longest), redlock.DefaultTTL)
	switch {
	case idle.Longest > redlock.DefaultTTL:
		c.Ruling, c.Finding = contradicted, c.Finding+"Even the idle process would have lost its lock."
	case busy.Longest > redlock.DefaultTTL:
		c.Ruling, c.Finding = partly, c.Finding+"Only the idle process would have kept its lock."
	case watched < enough:
		c.Ruling, c.Finding, c.Command = unsettled, c.Finding+"The measurement was too short to say anything about rare pauses.", longer
	default:
		c.Ruling, c.Finding = supported, c.Finding+"So this machine had no long pause during the measurement, but that is not a guarantee."
	}
}

// speedAnswers says what each ruling of judgeDisk means for the question.
var speedAnswers = map[ruling]string{
	supported:    "Yes. In each comparison that had a clear result, a lock in memory was at least twice as fast as a lock on disk.",
	partly:       "Not always. In some comparisons, a lock in memory was at least twice as fast as a lock on disk. In others, it was not.",
	contradicted: "No. In no comparison was a lock in memory clearly twice as fast as a lock on disk.",
	unsettled:    "The measurements of this run were too noisy to decide that.",
	untried:      "The measurements for this question are missing.",
}

// judgeDisk counts a comparison only if the noise of the machine cannot explain it.
func (r Results) judgeDisk(c *claim) {
	const quiet = 50 * time.Millisecond
	if len(r.Disk) == 0 {
		c.Ruling, c.Finding, c.Command = untried, "This run did not measure masters that write to disk.", "make chaos NODES=process"
		return
	}
	c.Table = [][]string{{"masters", "callers", "locks/s in memory", "with fsync", "ratio"}}
	sides := map[side]int{}
	var ratios []float64
	for _, d := range r.Disk {
		ratio := d.Memory.Over(d.Fsync)
		sides[farAbove(d.Memory, d.Fsync)]++
		if ratio > 0 {
			ratios = append(ratios, ratio)
		}
		c.Table = append(c.Table, []string{fmt.Sprint(d.Masters), fmt.Sprint(d.Callers), d.Memory.Text(0, ""), d.Fsync.Text(0, ""), ratioText(ratio)})
	}
	c.Finding = "The measurements of the disk were too noisy for a figure."
	if len(ratios) > 0 {
		bounds := slices.Compact([]string{ratioText(slices.Min(ratios)), ratioText(slices.Max(ratios))})
		c.Finding = fmt.Sprintf("Without fsync, Redis granted %s times as many locks per second as with fsync.", strings.Join(bounds, " to "))
		if noisy := len(r.Disk) - len(ratios); noisy > 0 {
			c.Finding += fmt.Sprintf(" That leaves out %d of %d measurements, which were too noisy for a figure.", noisy, len(r.Disk))
		}
	}
	c.Finding = sentences(c.Finding, r.weighOneOnDisk(sides), r.weighOthers(sides))
	c.Ruling = weigh(sides)
	open, all := sides[control], sides[control]+sides[inFavor]+sides[against]
	c.Finding += fmt.Sprintf(" Of all %s, the lock in memory was at least twice as fast in %d, and was not in %d.",
		plural(all, "comparison"), sides[inFavor], sides[against])
	c.Finding += when(open > 0, fmt.Sprintf(" Noise left %d without a clear result.", open))
	if 2*open > all {
		c.Ruling = unsettled
	}
	if len(r.Pauses) > 0 && r.Pauses[0].Longest > quiet { // the idle process is watched right after the disk
		c.Ruling, c.Finding = unsettled, c.Finding+" Waiting for a CPU may have hidden the cost of the disk."
	}
	if c.Ruling == unsettled {
		c.Command = "make chaos NODES=process"
	}
	c.Method = sentences(`"Far more" counts as twice as many.`,
		"All servers share one machine and its temporary folder, so your CPUs and disk will give other ratios.",
		when(r.Comparison != nil, "The other systems had one caller, and differ in more than the disk. PostgreSQL had no replica. "+
			"Its advisory lock does not count, because that lock writes nothing to disk."),
		"The run does not test his figure of hundreds of thousands per second.")
}

func ratioText(ratio float64) string {
	return cmp.Or(when(ratio > 0, fmt.Sprintf("%.1f", ratio)), figures.TooNoisy)
}

// weighOneOnDisk compares five masters in memory with one that writes to disk.
func (r Results) weighOneOnDisk(sides map[side]int) string {
	var ratios []string
	for _, single := range r.Disk {
		for _, several := range r.Disk {
			if single.Masters == 1 && several.Masters > 1 && single.Callers == several.Callers {
				sides[farAbove(several.Memory, single.Fsync)]++
				ratios = append(ratios, fmt.Sprintf("%s for %s", ratioText(several.Memory.Over(single.Fsync)), plural(single.Callers, "caller")))
			}
		}
	}
	if ratios == nil {
		return ""
	}
	return "Between five masters without fsync and one master with it, the ratio was " + enumerate(ratios) + "."
}

// weighOthers compares Redlock with the systems that write to disk, at each delay that was measured.
func (r Results) weighOthers(sides map[side]int) (text string) {
	others := r.withOthers()
	times := others.measuresOf(five).Latency
	for i, own := range times {
		var ratios []string
		for _, scheme := range []string{"etcd", "zookeeper", "postgres-row"} {
			if theirs := others.measuresOf(scheme).Latency; i < len(theirs) {
				ratios = append(ratios, timesAsLong(theirs[i].AcquireMS.Over(own.AcquireMS), others.system(scheme)))
				sides[farAbove(theirs[i].AcquireMS, own.AcquireMS)]++
			}
		}
		switch {
		case len(ratios) == 0:
		case i == 0:
			text = "Compared with Redlock, acquiring one lock took " + enumerate(ratios) + "."
		default:
			text += fmt.Sprintf(" With a network delay of %.1f ms, it took %s.", own.AcquireMS.Median-times[0].AcquireMS.Median, enumerate(ratios))
		}
	}
	return cmp.Or(text, "Other systems were not tried.")
}

// timesAsLong returns the words for a ratio of times. The ratio is 0 if noise hides it.
func timesAsLong(ratio float64, system string) string {
	if ratio > 0 {
		return ratioText(ratio) + " times as long with " + system
	}
	return "an unknown time with " + system + " (" + figures.TooNoisy + ")"
}

// farAbove reports whether a is at least twice b. It takes no side if noise can explain the result.
func farAbove(a, b Sample) side {
	const far = 2
	switch {
	case a.Median >= far*b.Median && a.Median-a.Noise > b.Median+b.Noise:
		return inFavor
	case a.Median+a.Noise < far*(b.Median-b.Noise):
		return against
	}
	return control
}

// priceOfFive adds what five masters cost and what they buy.
func (r Results) priceOfFive(c *claim) {
	if others := r.withOthers(); len(others.measuresOf(one).Latency) > 0 {
		r = others // the figures of docs/results/comparison.md
	}
	a, b := r.measuresOf(one), r.measuresOf(five)
	if len(a.Latency) == 0 || len(b.Latency) == 0 {
		c.Command = "make chaos"
		return
	}
	c.Table = [][]string{
		{"the same client", "one master", "five"},
		{"time to acquire", a.Latency[0].AcquireMS.Text(2, " ms"), b.Latency[0].AcquireMS.Text(2, " ms")},
		{"round trips", a.RoundTrips(), b.RoundTrips()},
		{"granted with one master down", a.WithDown(1).String(), b.WithDown(1).String()},
	}
}
