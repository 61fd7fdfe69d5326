package transport

import (
	"errors"
	"fmt"
	"testing"
)

func TestCauseOfKnowsTheErrorsOfEachVersion(t *testing.T) {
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
		if got := CauseOf(fmt.Errorf("master 1: %w", scriptError(text))); got != want {
			t.Errorf("%q has cause %d, want %d", text, got, want)
		}
	}
	if got := CauseOf(errors.New("lookup ACL failed")); got != CauseUnknown {
		t.Errorf("an error that no server sent has cause %d", got)
	}
}
