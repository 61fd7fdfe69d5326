package job

import (
	"os"
	"strconv"
	"strings"
)

// keeperTitle begins the name of a keeper in /proc. The number of its signals follows. Each process of the job can read that name, whatever
// user, environment and descriptors it has. The title does not contain "redlock", so that pkill redlock spares the keeper.
const keeperTitle = "keeper:"

// showSignals publishes how many signals this keeper has sent to its job.
func showSignals(count int) {
	os.WriteFile("/proc/self/comm", []byte(keeperTitle+strconv.Itoa(count)), 0)
}

// WatchSignals is for a process within a job. Its result reports whether the job has been signaled or has lost its keeper since the call.
// The result is true before the signal reaches any process. So a process can tell whether the end of its input may be due to the signal,
// even if it has not received the signal itself.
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

// keeperTitles returns the names of the keepers among the ancestors of this process, by process ID. Jobs may be nested.
func keeperTitles() (titles map[string]string) {
	const attempts = 3 // an ancestor may end meanwhile, or be hidden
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
