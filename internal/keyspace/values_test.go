package keyspace

import (
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

func TestOwnerOfAndLooksLikeLockReadEachKindOfValue(t *testing.T) {
	random := strings.Repeat("3f", 20)
	for _, c := range []struct {
		value, owner string
		lock         bool
	}{
		{random + " web-3:4242", "web-3:4242", true},
		{random + " web" + transport.RevokedSuffix, "web" + transport.RevokedSuffix, true},
		{random + " " + strings.Repeat("x", MaxOwnerLen+1), "", true},
		{random, "", true},
		{transport.ReservedPrefix + transport.Ticket(1, "channel"), "", true},
		{transport.Readers{Token: 7, Gate: time.UnixMilli(0)}.String(), "", true},
		{random + "0 web", "", false},
		{"shared", "", false},
	} {
		if owner, lock := OwnerOf(c.value), looksLikeLock(c.value[:min(startLen, len(c.value))]); owner != c.owner || lock != c.lock {
			t.Errorf("%q: owner %q, lock %v", c.value, owner, lock)
		}
	}
}
