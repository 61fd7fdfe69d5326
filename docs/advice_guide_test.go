package docs_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

func TestMigrationInsideDoOutlastsTheTTL(t *testing.T) {
	readPage(t, "docs/guide/integrations.md").Section("Other databases").Code("WithAutoExtend")
	synctest.Test(t, func(t *testing.T) {
		migrate := func(ctx context.Context, _ *redlock.Lock) error {
			time.Sleep(time.Minute)
			return ctx.Err()
		}
		if err := redlocktest.New(t).Do(t.Context(), "migrate", migrate, redlock.WithAutoExtend(time.Hour)); err != nil {
			t.Error(err)
		}
	})
}
