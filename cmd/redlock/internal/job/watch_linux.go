package job

import (
	"os"
	"strconv"
	"strings"
)

// keeperTitle is the prefix of a keeper's process name in /proc. The rest of the name is the number
// of signals the keeper has sent. Every process in the job can read the name, regardless of its
// user, environment or open descriptors. The title avoids the word "redlock" so that pkill redlock
// spares the keeper.
const keeperTitle = "keeper:"

// publishSignalCount publishes how many signals this keeper has sent to its job.
func publishSignalCount(count int) {
	os.WriteFile("/proc/self/comm", []byte(keeperTitle+strconv.Itoa(count)), 0)
}

// WatchSignals is meant to be called by a process inside a job. The returned function reports
// whether the job has been signaled or has lost its keeper since the call. It starts returning true
// before the signal is delivered to any process, so the caller can tell whether a signal may have
// caused EOF on its input, even if it has not received the signal itself.
func WatchSignals() (signaled func() bool) {
	titles := keeperTitles()
	return func() bool {
		for pid, title := range titles {
			if s := readStatus(pid); s.name() != title || strings.Contains(string(s), "\nState:\tZ") {
				return true
			}
		}
		return false
	}
}

// keeperTitles returns the names of the keepers among this process's ancestors, keyed by process
// ID. There can be several, because jobs may be nested.
func keeperTitles() (titles map[string]string) {
	const attempts = 3 // an ancestor may be hidden, or exit during the walk
	for range attempts {
		titles = map[string]string{}
		s := readStatus("self")
		for s.number("PPid", 0) > 0 {
			pid := s.field("PPid")[0]
			if s = readStatus(pid); strings.HasPrefix(s.name(), keeperTitle) {
				titles[pid] = s.name()
			}
		}
		if s != "" {
			break
		}
	}
	return titles
}

func (s status) name() string {
	line, _, _ := strings.Cut(string(s), "\n")
	return strings.TrimPrefix(line, "Name:\t")
}
