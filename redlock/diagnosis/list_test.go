package diagnosis_test

import (
	"encoding/hex"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/redlock/diagnosis"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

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

func stampedValue(l *diagnosis.List, quorum int) string {
	var random [20]byte
	l.Stamp(&random, quorum)
	return hex.EncodeToString(random[:]) + " owner"
}

func TestFitsAcceptsOnlyListsWhoseQuorumsIntersectOurs(t *testing.T) {
	ours := listOf(t, "abcde")
	for _, other := range []struct {
		masters      string
		quorum       int
		fits, misfit bool
	}{
		{masters: "edcba", quorum: 3, fits: true},
		{masters: "abcd", quorum: 3, fits: true},
		{masters: "abc", quorum: 3, fits: true},
		{masters: "abc", quorum: 2, misfit: true}, // it may have a and b, while we have c, d and e
		{masters: "abcdf", quorum: 3},             // the numbers alone cannot tell
	} {
		value := stampedValue(listOf(t, other.masters), other.quorum)
		fits, misfit := ours.Fits(3, value), ours.Misfit(3, "lock", value) != nil
		if fits != other.fits || misfit != other.misfit {
			t.Errorf("%+v: got fits %t, misfit %t", other, fits, misfit)
		}
	}
}

func TestQuorumOfReadsOnlyValuesWithAStamp(t *testing.T) {
	for value, want := range map[string]int{
		stampedValue(listOf(t, "abcde"), 4):            4,
		stampedValue(listOf(t, "abcdefghijklmnop"), 9): 0, // too many masters for a stamp
		"0123456789abcdef0123456789abcdef01234567":     0,
		"a value of another library":                   0,
	} {
		if got := diagnosis.QuorumOf(value); got != want {
			t.Errorf("%q: got %d, want %d", value, got, want)
		}
	}
}
