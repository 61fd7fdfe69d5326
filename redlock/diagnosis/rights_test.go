package diagnosis_test

import (
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock/diagnosis"
)

func TestExamineNamesTheSettingOrPermissionToChange(t *testing.T) {
	master := startServer(t, "CONFIG SET appendonly yes", "CONFIG SET no-appendfsync-on-rewrite yes")
	for _, test := range []struct {
		rule, text string
		want       diagnosis.FindingCode
	}{
		{"", "no-appendfsync-on-rewrite", diagnosis.FindingNoRewriteSync},
		{"-select", "+select", diagnosis.FindingMissingRights},
		{"resetchannels", "&quorumlock:*", diagnosis.FindingNoChannels},
		{"-subscribe", "+subscribe", diagnosis.FindingNoChannels},
	} {
		masterstest.Do(t, master.Client(), masterstest.Words("ACL SETUSER locks reset on >secret ~* &* +@all "+test.rule)...)
		m := examineWith(t, redis.Options{Addr: master.Addr(), Username: "locks", Password: "secret", DB: 1})
		testenv.ErrorContains(t, mustFind(t, m, test.want), test.text)
	}
}
