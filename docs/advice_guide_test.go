package docs_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

func TestMigrationInsideDoOutlastsTheTTL(t *testing.T) {
	_, section, _ := strings.Cut(read(t, "docs/guide/integrations.md"), "# Other databases\n")
	section, _, _ = strings.Cut(section, "\n#")
	var opts []redlock.Option
	if strings.Contains(section, "`WithAutoExtend`") {
		opts = append(opts, redlock.WithAutoExtend(time.Hour))
	}
	synctest.Test(t, func(t *testing.T) {
		migrate := func(ctx context.Context, _ *redlock.Lock) error {
			time.Sleep(time.Minute)
			return ctx.Err()
		}
		if err := redlocktest.New(t).Do(t.Context(), "migrate", migrate, opts...); err != nil {
			t.Error(err)
		}
	})
}
