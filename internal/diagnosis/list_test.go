package diagnosis_test

import (
	"encoding/hex"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/internal/diagnosis"
	"github.com/quorumlock/quorumlock/internal/transport"
)

// A client writes a summary of its list of masters and its quorum, called a stamp, into each lock value.
// Fits reports that another client's stamp is compatible with our list, and Misfit that it cannot be.

// listOf returns a list with one master for each letter. Nothing connects to them.
func listOf(t *testing.T, letters string) *diagnosis.List {
	var servers []*transport.Redis
	for i, letter := range letters {
		client := redis.NewClient(&redis.Options{Addr: string(letter) + ".invalid:6379"})
		t.Cleanup(func() { client.Close() })
		servers = append(servers, transport.NewRedis(client, i+1))
	}
	return diagnosis.NewList(servers)
}

// stampedValue returns the value that a client with this list and quorum would store in a lock's key.
func stampedValue(l *diagnosis.List, quorum int) string {
	var random [20]byte
	l.Stamp(&random, quorum)
	return hex.EncodeToString(random[:]) + " owner"
}

func TestFitsAcceptsOnlyListsWhoseQuorumsIntersectOurs(t *testing.T) {
	const ourQuorum = 3
	ours := listOf(t, "abcde")
	tests := []struct {
		name                 string
		masters              string // the other client's list, with one letter per master
		quorum               int
		wantFits, wantMisfit bool // both are false if the stamp alone cannot tell
	}{
		{name: "another order", masters: "edcba", quorum: 3, wantFits: true},
		{name: "four of our masters", masters: "abcd", quorum: 3, wantFits: true},
		{name: "three of our masters", masters: "abc", quorum: 3, wantFits: true},
		// The other client may hold a and b, while we hold c, d and e.
		{name: "disjoint quorums", masters: "abc", quorum: 2, wantMisfit: true},
		{name: "one unknown master", masters: "abcdf", quorum: 3},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			value := stampedValue(listOf(t, tt.masters), tt.quorum)

			fits := ours.Fits(ourQuorum, value)
			finding := ours.Misfit(ourQuorum, "lock", value)

			assert.Equal(t, tt.wantFits, fits)
			assert.Equal(t, tt.wantMisfit, finding != nil, "whether Misfit has a finding: %v", finding)
		})
	}
}

func TestQuorumOfReadsOnlyValuesWithAStamp(t *testing.T) {
	stamped := stampedValue(listOf(t, "abcde"), 4)
	tooManyMasters := stampedValue(listOf(t, "abcdefghijklmnop"), 9)

	assert.Equal(t, 4, diagnosis.QuorumOf(stamped))
	assert.Zero(t, diagnosis.QuorumOf(tooManyMasters), "16 masters do not fit in a stamp")
	assert.Zero(t, diagnosis.QuorumOf("0123456789abcdef0123456789abcdef01234567"), "a random value without a stamp")
	assert.Zero(t, diagnosis.QuorumOf("a value of another library"))
}
