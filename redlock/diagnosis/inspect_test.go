package diagnosis_test

import (
	"slices"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock/diagnosis"
)

func TestExamineRefusesAnOldVersion(t *testing.T) {
	for version, ok := range map[string]bool{
		"6.2.0": true, "6.2": true, "7.0.15": true, "10.0.1": true, "8": true,
		"6.0.16": false, "5.0.7": false, "6.1.999": false, "2.8": false, "unstable": false,
	} {
		for _, info := range []string{
			"redis_version:" + version,
			"redis_version:7.2.4\r\nserver_name:valkey\r\nvalkey_version:" + version, // it pretends to be Redis 7.2.4
		} {
			m := examine(t, masterstest.WithInfo(t, info))
			if ok {
				assertUsable(t, m)
			} else if f := mustFind(t, m, diagnosis.FindingOldVersion); f.Code.Severity() != diagnosis.Unfit {
				t.Errorf("%q: the master is not unfit", info)
			}
			if m.Version != version {
				t.Errorf("%q: got the version %q", info, m.Version)
			}
		}
	}
}

func TestExamineAcceptsAMasterWithoutInfoAndConfig(t *testing.T) {
	m := examine(t, masterstest.Answering(t, map[string]string{"EVAL": "", "EVALSHA": "", "TIME": "-ERR unknown command `TIME`"}))
	assertUsable(t, m)
	if want := []diagnosis.FindingCode{diagnosis.FindingNoInfo, diagnosis.FindingNoConfig, diagnosis.FindingNoChannels}; !slices.Equal(findingCodes(m), want) {
		t.Errorf("found %q", findingCodes(m))
	}
}

func TestExamineWarnsOfAServerWithoutRunID(t *testing.T) {
	assertUsable(t, examine(t, masterstest.WithInfo(t, "redis_version:7.4.0")), diagnosis.FindingNoRunID)
}

func TestExamineWarnsOfSettingsThatLoseLocks(t *testing.T) {
	master := startServer(t)
	for _, test := range []struct {
		begin, end string
		want       diagnosis.FindingCode
	}{
		{"CONFIG SET maxmemory-policy allkeys-lru", "CONFIG SET maxmemory-policy noeviction", diagnosis.FindingEviction},
		{"CONFIG SET maxmemory-policy volatile-ttl", "CONFIG SET maxmemory-policy noeviction", diagnosis.FindingEviction},
		{"CONFIG SET appendonly no", "CONFIG SET appendonly yes", diagnosis.FindingNoPersistence},
		{"CONFIG SET appendfsync everysec", "CONFIG SET appendonly no", diagnosis.FindingLateSync},
		{"ACL SETUSER default -info", "ACL SETUSER default +@all", diagnosis.FindingNoInfo},
		{"ACL SETUSER default -mget", "ACL SETUSER default +@all", diagnosis.FindingFewRights},
		{"ACL SETUSER default -pttl", "ACL SETUSER default +@all", diagnosis.FindingFewRights},
		{"ACL SETUSER default -config", "ACL SETUSER default +@all", diagnosis.FindingNoConfig},
		{"ACL SETUSER default resetkeys ~order*", "ACL SETUSER default allkeys", diagnosis.FindingUntriedRights},
	} {
		t.Run(test.begin, func(t *testing.T) {
			masterstest.Do(t, master.Client(), masterstest.Words(test.begin)...)
			defer masterstest.Do(t, master.Client(), masterstest.Words(test.end)...)
			assertUsable(t, examine(t, master.Addr()), test.want)
		})
	}
}

func TestExamineReadsEvictionAndPersistenceWithoutConfig(t *testing.T) {
	master := startServer(t, "CONFIG SET maxmemory-policy volatile-lru", "CONFIG SET appendonly no", "ACL SETUSER default -config")
	assertUsable(t, examine(t, master.Addr()), diagnosis.FindingEviction, diagnosis.FindingNoPersistence, diagnosis.FindingNoConfig)
}

func TestExamineWarnsOfAWrongClock(t *testing.T) {
	kind := masterstest.ProcessOrEmbedded(t)
	masterstest.NeedClock(t, kind)
	for _, step := range []time.Duration{0, time.Hour, -time.Hour} {
		master := masterstest.Take(t, kind, 1, masters.NoPersistence)[0]
		if step != 0 {
			_, err := master.StepClock(testenv.Bounded(t), step)
			testenv.NoError(t, err)
		}
		m := examine(t, master.Addr())
		if assertUsable(t, m); slices.Contains(findingCodes(m), diagnosis.FindingClock) != (step != 0) {
			t.Errorf("the master is %v off: %q", m.ClockOffset, m.Warnings)
		}
	}
}
