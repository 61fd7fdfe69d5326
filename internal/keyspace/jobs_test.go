package keyspace_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/internal/keyspace"
)

func TestLastRunPrefersTheLaterRunAndThenItsResult(t *testing.T) {
	value := func(token int64, result keyspace.Result) string {
		return keyspace.Run{Token: token, Result: result, NextDue: time.Unix(0, 0)}.Request("job", time.Hour).Value
	}
	tests := map[string]struct {
		values []string
		want   keyspace.Result
	}{
		"no record":            {values: []string{"", ""}},
		"other data":           {values: []string{"7", `{"token":9,"user":"x"}`}},
		"a later run":          {[]string{value(1, keyspace.Succeeded), value(2, keyspace.Running), ""}, keyspace.Running},
		"a missed end":         {[]string{value(1, keyspace.Failed), value(1, keyspace.Running)}, keyspace.Failed},
		"an end after a pause": {[]string{value(1, keyspace.Abandoned), value(1, keyspace.Succeeded)}, keyspace.Succeeded},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) { assert.Equal(t, tt.want, keyspace.LastRun(tt.values).Result) })
	}
}

func TestJobOfMarkAcceptsOnlyTheNamesOfMarks(t *testing.T) {
	job, ok := keyspace.JobOfMark("mail:a@b@2027-01-08T03:00:00Z")
	assert.True(t, ok)
	assert.Equal(t, "mail:a@b", job)

	for _, name := range []string{"job", "job@last-run", "2027-01-08T03:00:00Z", "job@2027-01-08T03:00:00+01:00"} {
		_, ok := keyspace.JobOfMark(name)
		assert.False(t, ok, name)
	}
}

func TestCompareLetsACountThatWasTakenBackWin(t *testing.T) {
	counted := keyspace.Run{Token: 7, Result: keyspace.Abandoned, Retry: 2}
	takenBack := keyspace.Run{Token: 7, Result: keyspace.Abandoned, Retry: 1}

	assert.Positive(t, takenBack.Compare(counted))
}
