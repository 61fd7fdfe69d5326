package testenv

import "unsafe"

// Reused calls f with a copy of text and then overwrites the copy's bytes, mimicking the way Fiber
// reuses request strings.
func Reused(text string, f func(text string)) {
	buffer := []byte(text)
	f(unsafe.String(unsafe.SliceData(buffer), len(buffer)))
	for i := range buffer {
		buffer[i] = '#'
	}
}
