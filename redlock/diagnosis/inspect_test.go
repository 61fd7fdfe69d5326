package diagnosis_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock/diagnosis"
)

func TestExamineRefusesAnOldVersion(t *testing.T) {
	for version, supported := range map[string]bool{
		"6.2.0": true, "6.2": true, "7.0.15": true, "10.0.1": true, "8": true,
		"6.0.16": false, "5.0.7": false, "6.1.999": false, "2.8": false, "unstable": false,
	} {
		for product, info := range map[string]string{
			"Redis": "redis_version:" + version,
			// Valkey also claims to be Redis 7.2.4.
			"Valkey": "redis_version:7.2.4\r\nserver_name:valkey\r\nvalkey_version:" + version,
		} {
			t.Run(product+" "+version, func(t *testing.T) {
				health := examine(t, masterstest.WithInfo(t, info))

				assert.Equal(t, version, health.Version)
				if supported {
					assertUsable(t, health)
					return
				}
				finding := mustFind(t, health, diagnosis.FindingOldVersion)
				assert.Equal(t, diagnosis.Unfit, finding.Code.Severity())
			})
		}
	}
}

func TestExamineAcceptsAMasterWithoutInfoAndConfig(t *testing.T) {
	addr := masterstest.Answering(t, map[string]string{"EVAL": "", "EVALSHA": "", "TIME": "-ERR unknown command `TIME`"})

	health := examine(t, addr)

	assertUsable(t, health)
	want := []diagnosis.FindingCode{diagnosis.FindingNoInfo, diagnosis.FindingNoConfig, diagnosis.FindingNoChannels}
	assert.Equal(t, want, findingCodes(health))
}

func TestExamineWarnsOfAServerWithoutRunID(t *testing.T) {
	health := examine(t, masterstest.WithInfo(t, "redis_version:7.4.0"))

	assertUsable(t, health, diagnosis.FindingNoRunID)
}

func TestExamineWarnsOfSettingsThatLoseLocks(t *testing.T) {
	master := startServer(t)

	// The cases share the server, and "late fsync" relies on the case before it to enable the AOF.
	tests := []struct {
		name          string
		before, after string
		want          diagnosis.FindingCode
	}{
		{
			name:   "eviction of any key",
			before: "CONFIG SET maxmemory-policy allkeys-lru",
			after:  "CONFIG SET maxmemory-policy noeviction",
			want:   diagnosis.FindingEviction,
		},
		{
			name:   "eviction of expiring keys",
			before: "CONFIG SET maxmemory-policy volatile-ttl",
			after:  "CONFIG SET maxmemory-policy noeviction",
			want:   diagnosis.FindingEviction,
		},
		{
			name:   "no AOF",
			before: "CONFIG SET appendonly no",
			after:  "CONFIG SET appendonly yes",
			want:   diagnosis.FindingNoPersistence,
		},
		{
			name:   "late fsync",
			before: "CONFIG SET appendfsync everysec",
			after:  "CONFIG SET appendonly no",
			want:   diagnosis.FindingLateSync,
		},
		{
			name:   "INFO denied",
			before: "ACL SETUSER default -info",
			after:  "ACL SETUSER default +@all",
			want:   diagnosis.FindingNoInfo,
		},
		{
			name:   "MGET denied",
			before: "ACL SETUSER default -mget",
			after:  "ACL SETUSER default +@all",
			want:   diagnosis.FindingFewRights,
		},
		{
			name:   "PTTL denied",
			before: "ACL SETUSER default -pttl",
			after:  "ACL SETUSER default +@all",
			want:   diagnosis.FindingFewRights,
		},
		{
			name:   "CONFIG denied",
			before: "ACL SETUSER default -config",
			after:  "ACL SETUSER default +@all",
			want:   diagnosis.FindingNoConfig,
		},
		{
			name:   "only some keys allowed",
			before: "ACL SETUSER default resetkeys ~order*",
			after:  "ACL SETUSER default allkeys",
			want:   diagnosis.FindingUntriedRights,
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			masterstest.Do(t, master.Client(), masterstest.Words(tt.before)...)
			defer masterstest.Do(t, master.Client(), masterstest.Words(tt.after)...)

			health := examine(t, master.Addr())

			assertUsable(t, health, tt.want)
		})
	}
}

func TestExamineReadsEvictionAndPersistenceWithoutConfig(t *testing.T) {
	master := startServer(t,
		"CONFIG SET maxmemory-policy volatile-lru",
		"CONFIG SET appendonly no",
		"ACL SETUSER default -config",
	)

	health := examine(t, master.Addr())

	assertUsable(t, health, diagnosis.FindingEviction, diagnosis.FindingNoPersistence, diagnosis.FindingNoConfig)
}

func TestExamineWarnsOfAWrongClock(t *testing.T) {
	kind := masterstest.ProcessOrEmbedded(t)
	masterstest.NeedClock(t, kind)

	for _, step := range []time.Duration{0, time.Hour, -time.Hour} {
		master := masterstest.Take(t, kind, 1, masters.NoPersistence)[0]
		if step != 0 {
			_, err := master.StepClock(testenv.Bounded(t), step)
			require.NoError(t, err)
		}

		health := examine(t, master.Addr())

		assertUsable(t, health)
		warned := slices.Contains(findingCodes(health), diagnosis.FindingClock)
		assert.Equal(t, step != 0, warned, "clock warning at an offset of %v: %q", health.ClockOffset, health.Warnings)
	}
}
