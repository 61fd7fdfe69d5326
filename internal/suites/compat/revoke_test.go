//go:build unix && outside

package compat

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
)

// revokeHolder revokes a holder of an earlier release. Its scripts must not extend the key. Only a release that knows
// revocations may delete it.
func revokeHolder(t *testing.T, old version, flags ...string) {
	startMasters(t, masters.NoPersistence)
	ctx := testenv.Bounded(t)
	operator, err := redlock.Connect(ctx, strings.Split(os.Getenv("REDLOCK_NODES"), ","), redlock.WithTTL(time.Hour), redlock.WithMasterTimeout(time.Minute))
	must(t, err)
	defer operator.Close()
	holder := old.start(t, flags...)
	token := holder.mustDo(t, "acquire")
	var status redlock.Status
	testenv.Eventually(t, "all masters have granted", func() bool {
		status, err = operator.Status(ctx, "job")
		return err == nil && len(status.Holders) == 1 && status.Holders[0].Masters == 5
	})
	if h := status.Holders[0]; h.Token != token {
		t.Errorf("%v has token %d, want %d", h, h.Token, token)
	}
	testenv.ErrorIs(t, operator.Revoke(ctx, status.Holders, redlock.WithMaxWait(0)), redlock.ErrHeld)
	for _, command := range []string{"extend", "check", "release"} {
		if _, err := holder.do(command); err == nil {
			t.Errorf("%s has succeeded after the revocation", command)
		}
	}
	if old.hasOperator {
		testenv.Eventually(t, "the release frees the lock", func() bool {
			status, err = operator.Status(ctx, "job")
			return err == nil && status.State == redlock.StateFree
		})
		return
	}
	status, err = operator.Status(ctx, "job")
	if err != nil || len(status.Holders) != 1 || !status.Holders[0].Revoked || status.Holders[0].Left < 5*time.Minute {
		t.Errorf("the key must stay for the rest of the lease: %v, %v", status, err)
	}
}

// isRevokedBy lets an earlier release revoke a holder of today.
func isRevokedBy(t *testing.T, old, today version, flags ...string) {
	startMasters(t, masters.NoPersistence)
	holder, operator := today.start(t, flags...), old.start(t)
	token := holder.mustDo(t, "acquire")
	_, err := operator.do("revoke")
	testenv.ErrorContains(t, err, "is revoked")
	_, err = holder.do("extend")
	testenv.ErrorContains(t, err, "revoked by an operator")
	holder.do("release") // it reports the loss
	if next := operator.mustDo(t, "acquire"); next <= token {
		t.Errorf("token %d after %d", next, token)
	}
}
