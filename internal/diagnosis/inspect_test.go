package diagnosis_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/diagnosis"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// examineVersions examines a fake Redis and a fake Valkey server of each version. It checks that the
// result reports that version, and then passes the result to check.
func examineVersions(t *testing.T, versions []string, check func(*testing.T, diagnosis.MasterHealth)) {
	for _, version := range versions {
		infoByProduct := map[string]string{
			"Redis": "redis_version:" + version,
			// Valkey also claims to be Redis 7.2.4.
			"Valkey": "redis_version:7.2.4\r\nserver_name:valkey\r\nvalkey_version:" + version,
		}
		for product, info := range infoByProduct {
			t.Run(product+" "+version, func(t *testing.T) {
				health := examine(t, masterstest.WithInfo(t, info))

				assert.Equal(t, version, health.Version)
				check(t, health)
			})
		}
	}
}

// The oldest supported version is 6.2. Version 10 would sort before it if versions were compared as
// text.
func TestExamineAcceptsASupportedVersion(t *testing.T) {
	versions := []string{"6.2.0", "6.2", "7.0.15", "10.0.1", "8"}

	examineVersions(t, versions, func(t *testing.T, health diagnosis.MasterHealth) {
		assertUsable(t, health)
	})
}

func TestExamineRefusesAnOldVersion(t *testing.T) {
	versions := []string{"6.0.16", "5.0.7", "6.1.999", "2.8", "unstable"}

	examineVersions(t, versions, func(t *testing.T, health diagnosis.MasterHealth) {
		finding := mustFind(t, health, diagnosis.FindingOldVersion)
		assert.Equal(t, diagnosis.Unfit, finding.Code.Severity())
	})
}

func TestExamineAcceptsAMasterWithoutInfoAndConfig(t *testing.T) {
	// This fake server answers scripts with an empty array, and refuses every other command.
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

	// The cases share the server, so each undoes what would affect the others.
	tests := []struct {
		name        string
		setup, undo []string
		want        diagnosis.FindingCode
	}{
		{
			name:  "eviction of any key",
			setup: []string{"CONFIG SET maxmemory-policy allkeys-lru"},
			undo:  []string{"CONFIG SET maxmemory-policy noeviction"},
			want:  diagnosis.FindingEviction,
		},
		{
			name:  "eviction of expiring keys",
			setup: []string{"CONFIG SET maxmemory-policy volatile-ttl"},
			undo:  []string{"CONFIG SET maxmemory-policy noeviction"},
			want:  diagnosis.FindingEviction,
		},
		{
			name:  "no AOF",
			setup: []string{"CONFIG SET appendonly no"},
			want:  diagnosis.FindingNoPersistence,
		},
		{
			name:  "late fsync",
			setup: []string{"CONFIG SET appendonly yes", "CONFIG SET appendfsync everysec"},
			undo:  []string{"CONFIG SET appendonly no"},
			want:  diagnosis.FindingLateSync,
		},
		{
			name:  "INFO denied",
			setup: []string{"ACL SETUSER default -info"},
			undo:  []string{"ACL SETUSER default +@all"},
			want:  diagnosis.FindingNoInfo,
		},
		{
			name:  "MGET denied",
			setup: []string{"ACL SETUSER default -mget"},
			undo:  []string{"ACL SETUSER default +@all"},
			want:  diagnosis.FindingFewRights,
		},
		{
			name:  "PTTL denied",
			setup: []string{"ACL SETUSER default -pttl"},
			undo:  []string{"ACL SETUSER default +@all"},
			want:  diagnosis.FindingFewRights,
		},
		{
			name:  "CONFIG denied",
			setup: []string{"ACL SETUSER default -config"},
			undo:  []string{"ACL SETUSER default +@all"},
			want:  diagnosis.FindingNoConfig,
		},
		{
			name:  "only some keys allowed",
			setup: []string{"ACL SETUSER default resetkeys ~order*"},
			undo:  []string{"ACL SETUSER default allkeys"},
			want:  diagnosis.FindingUntriedRights,
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			runCommands(t, master, tt.setup...)
			defer runCommands(t, master, tt.undo...)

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

	tests := []struct {
		name        string
		offset      time.Duration
		wantWarning bool
	}{
		{name: "correct", offset: 0, wantWarning: false},
		{name: "ahead", offset: time.Hour, wantWarning: true},
		{name: "behind", offset: -time.Hour, wantWarning: true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			master := masterstest.Take(t, kind, 1, masters.NoPersistence)[0]
			if tt.offset != 0 {
				_, err := master.StepClock(testenv.Bounded(t), tt.offset)
				require.NoError(t, err)
			}

			health := examine(t, master.Addr())

			assertUsable(t, health)
			warned := slices.Contains(findingCodes(health), diagnosis.FindingClock)
			assert.Equal(t, tt.wantWarning, warned, "offset %v, findings %v", health.ClockOffset, health.Findings)
		})
	}
}
