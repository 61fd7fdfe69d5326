package play

import (
	"math"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/chaos/odds"
)

// The frame of a plot, in the units of its picture.
const (
	plotWidth, plotHeight                    = 380, 256
	plotLeft, plotRight, plotTop, plotBottom = 62, 356, 12, 190

	// plotNone is the line below the scale for figures that are 0 without a guarantee. A logarithmic scale has no place for them.
	plotNone = plotBottom + 22
)

// plot shows how the incidents without a guard change with the lease.
func (m *markup) plot(t odds.Table) {
	if len(t.Series) == 0 {
		return
	}
	m.add(`<div class="n-plots">`)
	m.figure(t, scaleOf(t.Series))
	m.add(`</div><ul class="legend">`)
	for i, s := range t.Series {
		m.add(`<li><i class="key n-row%d"></i>%s`, i, s.Row)
	}
	m.add(`</ul>`)
	if hasBound(t.Series) {
		m.add(`<p class="n-note">A ▽ on the scale is only an upper bound, which can be far too high.</p>`)
	}
	if hasNone(t.Series) {
		m.add(`<p class="n-note">A ▽ at "none" means that the formulas expect no incident, but no guarantee rules one out.</p>`)
	}
}

// estimates returns the figures of all points.
func estimates(series []odds.Series) (all []odds.Estimate) {
	for _, s := range series {
		for _, p := range s.Points {
			all = append(all, p.Incidents.Unguarded)
		}
	}
	return all
}

// hasBound reports whether a figure on the scale is an upper bound.
func hasBound(series []odds.Series) bool {
	return slices.ContainsFunc(series, func(s odds.Series) bool {
		return slices.ContainsFunc(s.Points, func(p odds.Point) bool { return p.Bound })
	})
}

// hasNone reports whether a figure is 0 without a guarantee.
func hasNone(series []odds.Series) bool {
	return slices.ContainsFunc(estimates(series), func(e odds.Estimate) bool { return e.Value == 0 && e.High > 0 })
}

// A scale is a logarithmic axis. Its ends are exponents of ten.
type scale struct{ low, high float64 }

// scaleOf returns the shortest scale between powers of ten that has all values above 0.
func scaleOf(series []odds.Series) scale {
	low, high := math.Inf(1), math.Inf(-1)
	for _, e := range estimates(series) {
		if e.Value > 0 {
			low, high = min(low, math.Floor(math.Log10(e.Value))), max(high, math.Ceil(math.Log10(e.Value)))
		}
	}
	if low > high { // there are none
		return scale{0, 1}
	}
	return scale{low, max(high, low+1)}
}

// place returns where a value is between the two ends of a scale.
func (s scale) place(value, from, to float64) float64 {
	share := (math.Log10(value) - s.low) / (s.high - s.low)
	return from + (to-from)*min(max(share, 0), 1)
}

func (m *markup) figure(t odds.Table, up scale) {
	const title = "Two holders per year, by lease"
	yours := math.Log10(t.Numbers.Lease.Seconds())
	across := scale{yours - 1, yours + 1}
	x := func(lease time.Duration) float64 { return across.place(lease.Seconds(), plotLeft+14, plotRight) }
	y := func(value float64) float64 { return up.place(value, plotBottom, plotTop) }

	m.add(`<figure><figcaption>%s</figcaption><svg viewBox="0 0 %d %d" role="img" aria-label="%[1]s">`, title, plotWidth, plotHeight)
	const mostLines = 6
	for power := up.low; power <= up.high; power += math.Ceil((up.high - up.low) / mostLines) {
		value := math.Pow(10, power)
		m.add(`<path class="n-grid" d="M%d %.1fH%d"/><text x="%d" y="%.1f" text-anchor="end">%s</text>`,
			plotLeft, y(value), plotRight+14, plotLeft-6, y(value)+4, odds.Count(value))
	}
	if hasNone(t.Series) {
		m.add(`<text x="%d" y="%d" text-anchor="end">none</text>`, plotLeft-4, plotNone+4)
	}
	for _, p := range t.Series[0].Points {
		m.add(`<text x="%.1f" y="%d" text-anchor="middle">%s</text>`, x(p.Lease), plotNone+22, odds.Duration(p.Lease))
	}
	m.add(`<path class="n-yours" d="M%.1f %dV%d"/><text x="%[1]f" y="%[4]d" text-anchor="middle">your lease</text>`,
		x(t.Numbers.Lease), plotTop, plotNone+8, plotNone+38)
	for i, s := range t.Series {
		aside := 4 * (float64(i) - float64(len(t.Series)-1)/2) // rows with equal figures would hide each other
		m.add(`<g class="n-row%d">`, i)
		m.series(s, func(lease time.Duration) float64 { return x(lease) + aside }, y)
		m.add(`</g>`)
	}
	m.add(`</svg></figure>`)
}

// series draws a dot with its interval for each figure, and a triangle for each bound. The line joins only the dots.
func (m *markup) series(s odds.Series, x func(time.Duration) float64, y func(float64) float64) {
	for i, p := range s.Points {
		e, lease := p.Incidents.Unguarded, odds.Duration(p.Lease)
		if e.Value == 0 {
			if e.High > 0 {
				m.add(`<path class="n-bound" d="M%.1f %dl4 -7h-8z"><title>%s, lease %s: %s</title></path>`, x(p.Lease), plotNone+4, s.Row, lease, e.String())
			}
			continue
		}
		if p.Bound {
			m.add(`<path class="n-bound" d="M%.1f %.1fl4 -7h-8z"><title>%s, lease %s: &lt;%s</title></path>`,
				x(p.Lease), y(e.Value)+4, s.Row, lease, odds.Count(e.Value))
			continue
		}
		if before := s.Points[max(i-1, 0)]; before.Incidents.Unguarded.Value > 0 && !before.Bound {
			m.add(`<path d="M%.1f %.1fL%.1f %.1f"/>`, x(before.Lease), y(before.Incidents.Unguarded.Value), x(p.Lease), y(e.Value))
		}
		if e.High > 0 {
			m.add(`<path class="n-interval" d="M%.1f %.1fV%.1f"/>`, x(p.Lease), y(e.Low), y(e.High))
		}
		m.add(`<circle cx="%.1f" cy="%.1f" r="3"><title>%s, lease %s: %s</title></circle>`, x(p.Lease), y(e.Value), s.Row, lease, odds.Count(e.Value))
	}
}
