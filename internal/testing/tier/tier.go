// Package tier sizes a test for the command that runs it. A test that would be too slow for make test runs a
// part of its cases there, and all of them with the build tag long. The race detector makes each case about ten
// times as slow, so it gets the sizes of make test.
package tier

// Size returns quick in make test, and otherwise all.
func Size[T any](quick, all T) T {
	if long {
		return all
	}
	return quick
}

// Sample returns every nth case in make test, starting with the first, and otherwise all of them.
func Sample[T any](n int, cases []T) (sample []T) {
	for i := 0; i < len(cases); i += Size(n, 1) {
		sample = append(sample, cases[i])
	}
	return sample
}
