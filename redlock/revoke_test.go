package redlock_test

import (
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/redlock"
)

func TestStatusAndRevokeWorkOverEachKindOfClient(t *testing.T) {
	forEachKindOfClient(t, func(t *testing.T, c *cluster, open func(redis.Options) redis.UniversalClient) {
		client := newClient(t, []redis.UniversalClient{open(redis.Options{Addr: c.addrs()[0]})})
		l := take(t, client, "job", redlock.WithSlots(3))
		status, err := client.Status(t.Context(), "job")
		if err != nil || len(status.Holders) != 1 || status.Holders[0].Token != l.Token() || status.Holders[0].Since.IsZero() {
			t.Fatalf("%v, %v", status.Slots, err)
		}
		mustBeOnly(t, client.Revoke(t.Context(), status.Holders, redlock.WithMaxWait(0)), redlock.ErrHeld)
		mustBeOnly(t, l.Release(t.Context()), redlock.ErrLost)
		must(t, client.Revoke(t.Context(), status.Holders))
	})
}

func TestRevokedHolderBlamesNoOtherClient(t *testing.T) {
	client := newClient(t, startMasters(t, 1).clients())
	for name, kind := range map[string]redlock.Option{"writer": redlock.WithExclusive(), "reader": redlock.WithShared()} {
		l := take(t, client, name, kind)
		status, err := client.Status(bounded(t), name)
		must(t, err)
		mustBeOnly(t, client.Revoke(bounded(t), status.Holders, redlock.WithMaxWait(0)), redlock.ErrHeld)
		for _, err := range []error{l.Extend(bounded(t)), l.Err(), l.Release(bounded(t))} {
			mustBeOnly(t, err, redlock.ErrLost)
			if mustMention(t, err, "revoked by an operator"); strings.Contains(err.Error(), "another client") {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
}
