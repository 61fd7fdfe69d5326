//go:build long

package masters_test

import (
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/embedded"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestPowerLossKeepsWhatWasOnDiskOnEachKind(t *testing.T) {
	for persistence, kept := range map[masters.Persistence]string{
		masters.NoPersistence: "0", masters.AOFAlways: "2", masters.AOFEverysec: "1",
	} {
		t.Run([]string{"none", "always", "everysec"}[persistence], func(t *testing.T) {
			onEachKind(t, func(t *testing.T, c masters.Config) {
				c.Persistence = persistence
				m := start(t, c)[0]
				ctx := bounded(t)
				do(t, m, "SET", "old", "1")
				if persistence == masters.AOFEverysec {
					if c.Kind == embedded.Kind {
						mustBe(t, errorOf(m.PowerLoss(ctx)), masters.ErrUnsupported)
						do(t, m, "PING")
						return
					}
					must(t, m.SyncAOF())
				}
				do(t, m, "SET", "new", "1")
				if persistence == masters.AOFEverysec { // the server delays the write while an fsync runs
					testenv.Eventually(t, "the write is in the file", func() bool {
						return strings.Contains(do(t, m, "INFO", "persistence"), "aof_buffer_length:0\r")
					})
				}
				proof := proved(t)(m.PowerLoss(ctx))
				assertReply(t, m, kept, "EXISTS", "old", "new")
				if persistence == masters.AOFEverysec && !strings.HasPrefix(proof, "emulated:") {
					t.Errorf("the proof does not say that it is emulated: %q", proof)
				}
			})
		})
	}
}

func TestPowerLossWithoutRecentWritesHasNoEffectOnEachKind(t *testing.T) {
	onEachKind(t, func(t *testing.T, c masters.Config) {
		if c.Kind == embedded.Kind {
			return
		}
		c.Persistence = masters.AOFEverysec
		m := start(t, c)[0]
		do(t, m, "SET", "old", "1")
		must(t, m.SyncAOF())
		mustBe(t, errorOf(m.PowerLoss(bounded(t))), masters.ErrNoEffect)
	})
}

func TestEvictRemovesKeysAsThePolicyDoesOnEachKind(t *testing.T) {
	for _, policy := range []string{"allkeys-lru", "volatile-lru"} {
		t.Run(policy, func(t *testing.T) {
			onEachKind(t, func(t *testing.T, c masters.Config) {
				m := start(t, c)[0]
				do(t, m, "SET", "lock", "1", "PX", "600000")
				do(t, m, "SET", "stays", "1")
				proof := proved(t)(m.Evict(bounded(t), policy, "lock"))
				if emulated := strings.HasPrefix(proof, "emulated:"); emulated != (c.Kind == embedded.Kind) {
					t.Errorf("the proof of a %v is %q", c.Kind, proof)
				}
				assertReply(t, m, "0", "EXISTS", "lock")
				if policy == "volatile-lru" {
					assertReply(t, m, "1", "DBSIZE")
				}
				do(t, m, "SET", "lock", strings.Repeat("x", masters.Headroom/2))
			})
		})
	}
}

func TestEvictNeedsAKeyThatThePolicyMayEvictOnEachKind(t *testing.T) {
	onEachMaster(t, func(t *testing.T, m *masters.Master) {
		ctx := bounded(t)
		mustBe(t, errorOf(m.Evict(ctx, "allkeys-lru", "lock")), masters.ErrNoEffect) // which does not exist
		do(t, m, "SET", "lock", "1")
		mustBe(t, errorOf(m.Evict(ctx, "volatile-lru", "lock")), masters.ErrNoEffect) // which has no TTL
		do(t, m, "SET", "another", "1")
	})
}
