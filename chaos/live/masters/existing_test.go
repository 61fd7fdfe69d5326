//go:build long

package masters_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
)

func TestAvailableRefusesMoreExistingMastersThanARunCanHave(t *testing.T) {
	_, err := masters.Existing(make([]string, chaos.MaxMasters+1)).Available(t.Context())
	if want := fmt.Sprintf("supports 1 to %d", chaos.MaxMasters); err == nil || !strings.HasSuffix(err.Error(), want) {
		t.Errorf("got %v, want an error that ends in %q", err, want)
	}
}

func TestFaultsOfExistingMastersAreUnsupported(t *testing.T) {
	urls := masterstest.StartExistingOf(t, masterstest.ProcessOrEmbedded(t), 5)
	ctx := bounded(t)
	m := mustTake(t, newPool(t, masters.Existing(urls)), 1, masters.NoPersistence)[0]
	for op, err := range map[string]error{
		"kill":      m.Kill(ctx),
		"restart":   m.Restart(ctx),
		"power":     errorOf(m.PowerLoss(ctx)),
		"pause":     errorOf(m.Pause(ctx)),
		"resume":    m.Resume(ctx),
		"step":      errorOf(m.StepClock(ctx, time.Minute)),
		"evict":     errorOf(m.Evict(ctx, "allkeys-lru", "lock")),
		"a replica": errorOf(m.StartReplica(ctx)),
	} {
		mustBe(t, err, masters.ErrUnsupported)
		mustSay(t, err, op)
	}
}

func TestReturnDeletesOnlyTheKeysOfTheHarness(t *testing.T) {
	urls := masterstest.StartExistingOf(t, masterstest.ProcessOrEmbedded(t), 5)
	p := newPool(t, masters.Existing(urls))
	if warning := p.Warning(); !strings.Contains(warning, p.Lock()) || strings.Contains(warning, masterstest.Password) {
		t.Errorf("the warning is %q", warning)
	}
	all := mustTake(t, p, 1, masters.NoPersistence)
	owner, err := masters.NewClient(urls[0])
	must(t, err)
	defer owner.Close()
	masterstest.Do(t, owner, "SET", "quorumlock-chaos", "of another user")
	byURL, err := masters.NewClient(all[0].URL(all[0].Addr()))
	must(t, err)
	defer byURL.Close()
	mustSay(t, byURL.FlushAll(bounded(t)).Err(), "NOPERM")
	mustSay(t, all[0].Client().FlushAll(bounded(t)).Err(), "NOPERM")
	do(t, all[0], "SET", p.Lock()+":fence", "1")
	must(t, p.Return(all))
	if keys := masterstest.Do(t, owner, "KEYS", "*"); keys != "quorumlock-chaos" {
		t.Errorf("the keys are %q", keys)
	}
}
