package transport

import (
	"fmt"
	"hash/crc32"
)

// A master on which strict mode was used still stores that mode's counters. No client writes them,
// but the script reads them, so that tokens keep growing; see scripts/floor.lua.

// MarkerKey is the key whose value is "<id> <floor>", where floor is a lower bound for every counter
// on the master.
const MarkerKey = "quorumlock:marker"

// SharedCounterKey returns the key of the lock's counter in strict mode, in which all locks shared
// 1,024 counters.
func SharedCounterKey(name string) string {
	return fmt.Sprintf("quorumlock:%03x%s", crc32.ChecksumIEEE([]byte(name))%1024, CounterSuffix)
}
