package chaos

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// In a scenario marked as a Rule, clients never work past their leases, so a grant ends the critical
// section of a holder whose lease has expired. That must also work if the grants are reported out of
// order: here client 1 acquires the lock at 1 s and client 2 at 3 s, but client 2 reports first.
func TestRulesJudgeGrantsByTheirTimes(t *testing.T) {
	tests := []struct {
		name          string
		firstLeaseEnd time.Duration
		wantOverlap   bool
	}{
		{name: "the first lease has expired", firstLeaseEnd: 2 * time.Second, wantOverlap: false},
		{name: "the first lease is still valid", firstLeaseEnd: 4 * time.Second, wantOverlap: true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var noBackend Backend             // the test reports the grants itself
			recorder := NewRecorder(nil, nil) // needs no clock, because each grant has its time
			s := NewScript(noBackend, recorder, Scenario{Rule: true}, Scheme{}, NoGuard)
			one, two := &Client{script: s}, &Client{script: s}
			s.clients[1], s.clients[2] = one, two

			two.recordResult(&Grant{Granted: true, At: 3 * time.Second, Until: 5 * time.Second})
			one.recordResult(&Grant{Granted: true, At: time.Second, Until: tt.firstLeaseEnd})

			history := recorder.History()
			assert.Equal(t, tt.wantOverlap, one.Inside(), "whether client 1 is still a holder:\n%v", history)
			assert.True(t, two.Inside(), "client 2 must be a holder:\n%v", history)
		})
	}
}
