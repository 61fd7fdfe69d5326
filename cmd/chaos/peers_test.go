//go:build unix

package main

import (
	"testing"

	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestChoosePeersAcceptsNamesAsPeopleTypeThem(t *testing.T) {
	all := func() []peer { return []peer{{Name: "etcd"}, {Name: "postgres-row"}, {Name: "redsync"}} }
	for typed, want := range map[string]int{" ALL": 3, "Postgres_Row, ETCD": 2} {
		if got, err := choosePeers(all(), typed); len(got) != want {
			t.Errorf("%q: got %v, %v, want %d locks", typed, got, err, want)
		}
	}
	for typed, want := range map[string]string{"redsnyc": "redsync", "al": "all"} {
		_, err := choosePeers(all(), typed)
		testenv.ErrorContains(t, err, "did you mean "+want)
	}
}
