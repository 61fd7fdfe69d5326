//go:build !linux

package job

// WatchSignals sees nothing on these systems. There, one call signals all processes of a job.
func WatchSignals() (signaled func() bool) { return func() bool { return false } }
