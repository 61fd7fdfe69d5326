package docs_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

func TestMigrationInsideDoOutlastsTheTTL(t *testing.T) {
	// This fails if the guide no longer recommends the option.
	readPage(t, "docs/guide/integrations.md").Section("Other databases").Code("WithAutoExtend")

	synctest.Test(t, func(t *testing.T) {
		migrate := func(ctx context.Context, _ *redlock.Lock) error {
			time.Sleep(time.Minute) // much longer than the default TTL
			return ctx.Err()
		}

		err := redlocktest.New(t).Do(t.Context(), "migrate", migrate, redlock.WithAutoExtend(time.Hour))

		assert.NoError(t, err)
	})
}
