package report

func sample(median, noise float64) Sample { return Sample{Median: median, Noise: noise} }

// grantedOf returns the availability with none, one and more masters down.
func grantedOf(tried int, granted ...int) (all []Availability) {
	for _, n := range granted {
		all = append(all, Availability{Granted: n, Tried: tried})
	}
	return all
}
