package chaos

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// Client 1 acquires the lock at 1 s and client 2 at 3 s, but the grants are reported in reverse order.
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
			s := NewScript(nil, NewRecorder(nil, nil), Scenario{Rule: true}, Scheme{}, NoGuard)
			one, two := &Client{script: s}, &Client{script: s}
			s.clients[1], s.clients[2] = one, two

			two.recordResult(&Grant{Granted: true, At: 3 * time.Second, Until: 5 * time.Second})
			one.recordResult(&Grant{Granted: true, At: time.Second, Until: tt.firstLeaseEnd})

			history := s.recorder.History()
			assert.Equal(t, tt.wantOverlap, one.Inside(), "history:\n%v", history)
			assert.True(t, two.Inside(), "history:\n%v", history)
		})
	}
}
