package transport

import (
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestCauseOfRecognizesErrorsFromEachServerVersion(t *testing.T) {
	for text, want := range map[string]Cause{
		"NOPERM No permissions to access a key":                                              CauseNoRights,
		"NOPERM User OOM has no permissions to run the 'evalsha' command":                    CauseNoRights,
		"ERR ACL failure in script: User locks has no permissions to run the 'set' command":  CauseNoRights,
		"ERR The user executing the script can't run this command or subcommand":             CauseNoRights,
		"@user_script: 9: The user executing the script can't access at least one of the ke": CauseNoRights,
		"@user_script: 9: -READONLY You can't write against a read only replica.":            CauseReplica,
		"-OOM command not allowed when used memory > 'maxmemory'.":                           CauseOutOfMemory,
		"WRONGTYPE Operation against a key holding the wrong kind of value":                  CauseWrongType,
		"ERR unknown command 'EVALSHA', with args beginning with: 'an ACL change'":           CauseUnknown,
	} {
		err := fmt.Errorf("master 1: %w", scriptError(text))

		assert.Equal(t, want, CauseOf(err), "cause of %q", text)
	}
}

func TestCauseOfIgnoresAnErrorThatNoServerSent(t *testing.T) {
	assert.Equal(t, CauseUnknown, CauseOf(errors.New("lookup ACL failed")))
}
