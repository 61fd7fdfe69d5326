package keyspace

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/internal/transport"
)

func TestOwnerOfAndLooksLikeLockReadEachKindOfValue(t *testing.T) {
	random := strings.Repeat("3f", 20) // a holder's value starts with 20 random bytes in hex
	const revoked = "web" + transport.RevokedSuffix

	for name, test := range map[string]struct {
		value, owner string
		isLock       bool
	}{
		"holder":               {value: random + " web-3:4242", owner: "web-3:4242", isLock: true},
		"revoked holder":       {value: random + " " + revoked, owner: revoked, isLock: true},
		"owner too long":       {value: random + " " + strings.Repeat("x", MaxOwnerLen+1), isLock: true},
		"no owner":             {value: random, isLock: true},
		"reservation":          {value: transport.ReservedPrefix + transport.Ticket(1, "channel"), isLock: true},
		"readers":              {value: transport.Readers{Token: 7, Gate: time.UnixMilli(0)}.String(), isLock: true},
		"random part too long": {value: random + "0 web"},
		"ordinary word":        {value: "shared"},
	} {
		t.Run(name, func(t *testing.T) {
			start := test.value[:min(startLen, len(test.value))] // a Finder reads no more than this

			assert.Equal(t, test.owner, OwnerOf(test.value))
			assert.Equal(t, test.isLock, looksLikeLock(start))
		})
	}
}
