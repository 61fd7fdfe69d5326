package diagnosis_test

import (
	"bytes"
	"context"
	"net"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/internal/diagnosis"
	"github.com/quorumlock/quorumlock/internal/misconfig"
)

func TestExamineNamesTheSettingOrPermissionToChange(t *testing.T) {
	master := startServer(t, "CONFIG SET appendonly yes", "CONFIG SET no-appendfsync-on-rewrite yes")
	const allowEverything = "ACL SETUSER locks reset on >secret ~* &* +@all "

	tests := []struct {
		name     string
		aclRule  string // takes one permission away
		wantText string
		wantCode diagnosis.FindingCode
	}{
		{
			name:     "no fsync during a rewrite", // the server was started with this setting
			wantText: "no-appendfsync-on-rewrite",
			wantCode: diagnosis.FindingNoRewriteSync,
		},
		{
			name:     "SELECT denied",
			aclRule:  "-select",
			wantText: "+select",
			wantCode: diagnosis.FindingMissingRights,
		},
		{
			name:     "no channels",
			aclRule:  "resetchannels",
			wantText: "&quorumlock:*",
			wantCode: diagnosis.FindingNoChannels,
		},
		{
			name:     "SUBSCRIBE denied",
			aclRule:  "-subscribe",
			wantText: "+subscribe",
			wantCode: diagnosis.FindingNoChannels,
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			runCommands(t, master, allowEverything+tt.aclRule)

			// The client sends SELECT only for a database other than 0.
			health := examineWith(t, redis.Options{Addr: master.Addr(), Username: "locks", Password: "secret", DB: 1})

			finding := mustFind(t, health, tt.wantCode)
			assert.ErrorContains(t, finding, tt.wantText)
		})
	}
}

func TestExamineFindsThatScriptsCannotReadTheTime(t *testing.T) {
	master := startServer(t, "SCRIPT FLUSH") // EVALSHA must not find the original script
	dialer := func(_ context.Context, network, addr string) (net.Conn, error) {
		conn, err := net.Dial(network, addr)
		return timelessConn{conn}, err
	}

	for _, keys := range []string{"~*", "~order:*"} {
		runCommands(t, master, "ACL SETUSER locks reset on >secret &* +@all "+keys)

		health := examineWith(t, redis.Options{Addr: master.Addr(), Username: "locks", Password: "secret", Dialer: dialer})

		assert.ErrorIs(t, mustFind(t, health, diagnosis.FindingMissingRights), misconfig.ErrRefusedCommand, keys)
	}
}

// A timelessConn replaces TIME in each script with a command that no script may call.
type timelessConn struct{ net.Conn }

func (c timelessConn) Write(data []byte) (int, error) {
	return c.Conn.Write(bytes.ReplaceAll(data, []byte("'TIME'"), []byte("'EXEC'")))
}
