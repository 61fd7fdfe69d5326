package keyspace

import (
	"fmt"
	"strings"

	"github.com/quorumlock/quorumlock/internal/transport"
)

// CheckUnreserved returns an error if a lock with the given name would be stored under a key that
// belongs to another lock. Callers reject counter keys first, with [IsCounter].
//
// Only acquisitions call it. An earlier release may hold a lock with such a name, and an operator
// must be able to see and revoke that lock.
func CheckUnreserved(name string) error {
	if name == transport.MarkerKey {
		return fmt.Errorf("%q is reserved for the lower bound of all tokens; choose another name", name)
	}
	if lock, slot := SlotOf(name); slot > 0 && lock != "" {
		return fmt.Errorf("%q is reserved for slot %d of the lock %q; choose another name, or acquire %[3]q with slots",
			name, slot, lock)
	}
	for _, kind := range derivedKeys {
		stem, ok := strings.CutSuffix(name, kind.suffix)
		if !ok {
			continue
		}
		if locks := CountedBy(stem + transport.CounterSuffix); len(locks) > 0 && locks[len(locks)-1] != "" {
			return fmt.Errorf("%q is reserved for the %s of the lock %q; choose a name that does not end in %q",
				name, kind.contents, locks[len(locks)-1], kind.suffix)
		}
	}
	return nil
}

// derivedKeys lists the keys that differ from a lock's counter key only in their suffix.
var derivedKeys = []struct{ suffix, contents string }{
	{":wait", "wait list"},              // transport.WaitersKey
	{":fence:token", "holder's token"},  // transport.TokenKey
	{":fence:shared", "readers' token"}, // transport.LastSharedKey
}
