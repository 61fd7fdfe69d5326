package testenv

import "unsafe"

// Reused calls f with a text whose bytes it overwrites afterward, as Fiber does with the strings of a request.
func Reused(text string, f func(text string)) {
	buffer := []byte(text)
	f(unsafe.String(unsafe.SliceData(buffer), len(buffer)))
	for i := range buffer {
		buffer[i] = '#'
	}
}
