package docs_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// optionsInSection returns the options that a section of a page names.
func optionsInSection(t *testing.T, page, heading string) (opts []redlock.Option) {
	_, section, _ := strings.Cut(read(t, page), "# "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n#")
	for name, option := range map[string]redlock.Option{
		"`WithMinHold`":    redlock.WithMinHold(30 * time.Second),
		"`WithMaxWait(0)`": redlock.WithMaxWait(0),
		"`WithAutoExtend`": redlock.WithAutoExtend(time.Hour),
	} {
		if strings.Contains(section, name) {
			opts = append(opts, option)
		}
	}
	return opts
}

func TestScheduledJobOfTheGuideRunsOnce(t *testing.T) {
	opts := optionsInSection(t, "docs/guide/go-recipes.md", "A scheduled job")
	synctest.Test(t, func(t *testing.T) {
		locks := redlocktest.New(t)
		job := func(context.Context, *redlock.Lock) error { return nil }
		for machine, want := range []error{nil, redlock.ErrHeld} {
			if err := locks.NewClient().Do(t.Context(), "report", job, opts...); !errors.Is(err, want) {
				t.Errorf("machine %d gets %v, want %v", machine, err, want)
			}
		}
	})
}

func TestMigrationInsideDoOutlastsTheTTL(t *testing.T) {
	opts := optionsInSection(t, "docs/guide/integrations.md", "Other databases")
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
