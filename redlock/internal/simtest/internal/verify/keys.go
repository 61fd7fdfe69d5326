package verify

import (
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/internal/keyspace"
	"github.com/quorumlock/quorumlock/internal/transport"
)

// This file reads the masters' keys for the checkers, without a request on the network.

// holdersIn returns the holders' values in a lock key: the writer's, or one per reader. A
// reservation has none.
func holdersIn(text string) (values []string) {
	if list, shared := transport.ParseReaders(text); shared {
		for _, entry := range list.Entries {
			values = append(values, entry.Value)
		}
		return values
	}
	if text == "" || transport.IsReservation(text) {
		return nil
	}
	return []string{text}
}

// ownerOf returns the owner in a holder's value.
func ownerOf(value string) string { return keyspace.OwnerOf(transport.Unsuffixed(value)) }

// keyTTL returns how much longer a master keeps an owner's key or reader entry, or 0 if it has none.
func (r *recorder) keyTTL(master int, key, owner string) time.Duration {
	text, life := r.Masters[master].Get(key)
	if !strings.Contains(text, owner) {
		return 0
	}

	list, shared := transport.ParseReaders(text)
	if !shared && ownerOf(text) == owner {
		return life
	}
	for _, entry := range list.Entries { // sorted by expiry, latest first
		if ownerOf(entry.Value) == owner {
			return min(life, r.Masters[master].LifeUntil(entry.End))
		}
	}
	return 0
}
