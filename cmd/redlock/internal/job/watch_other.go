//go:build !linux

package job

// WatchSignals returns a function that always returns false. On systems other than Linux, a single
// system call signals all of a job's processes.
func WatchSignals() (signaled func() bool) { return func() bool { return false } }
