package diagnosis

import (
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestInspectionAdvisesAnACLChangeOnlyForAPermissionError(t *testing.T) {
	isAboutPermissions := map[string]bool{
		"@user_script: 1: The user executing the script can't run this command or subcommand": true,
		"ERR The user executing the script can't run this command or subcommand":              true,
		"ERR ACL failure in script: User locks has no permissions to run the 'a' command":     true,
		"NOPERM this user has no permissions to run the 'a' command":                          true,
		"ERR This Redis command is not allowed from script":                                   false,
		"ERR Unknown Redis command called from script":                                        false,
		"ERR unsupported": false,
	}
	for reply, want := range isAboutPermissions {
		for _, command := range []string{"TIME", "PTTL"} {
			script := permissionCheck{withKey: redis.NewCmdResult([]any{command, reply}, nil)}
			var m MasterHealth

			require.NoError(t, m.readPermissions(&replies{permissions: []permissionCheck{script}}, &Config{}))

			require.Len(t, m.Findings, 1)
			text := m.Findings[0].Error()
			assert.Contains(t, text, command)
			assert.Equal(t, want, strings.Contains(text, "SETUSER"), text)
		}
	}
}

type errorReply string

func (e errorReply) Error() string { return string(e) }
func (errorReply) RedisError()     {}

func TestInspectionNamesADatabaseThatValkeyDenies(t *testing.T) {
	denied := redis.NewCmdResult(nil, errorReply("NOPERM No permissions to access database"))
	r := &replies{clock: clockReading{TimeCmd: redis.NewTimeCmd(t.Context())}, scriptTime: denied}
	var m MasterHealth

	require.NoError(t, m.read(r, &Config{}))

	require.Len(t, m.Findings, 1)
	assert.ErrorContains(t, m.Findings[0], "may not use the client's database")
}
