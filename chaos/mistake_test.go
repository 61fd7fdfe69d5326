package chaos

import (
	"testing"
	"time"
)

func TestRulesJudgeGrantsByTheirTimes(t *testing.T) {
	for until, overlaps := range map[time.Duration]bool{2 * time.Second: false, 4 * time.Second: true} {
		s := NewScript(nil, NewRecorder(nil, nil), Scenario{Rule: true}, Scheme{}, NoGuard)
		one, two := &Client{script: s}, &Client{script: s}
		s.clients[1], s.clients[2] = one, two
		two.recordResult(&Grant{Granted: true, At: 3 * time.Second, Until: 5 * time.Second})
		one.recordResult(&Grant{Granted: true, At: time.Second, Until: until})
		if one.Inside() != overlaps || !two.Inside() {
			t.Errorf("first lease until %v:\n%v", until, s.recorder.History())
		}
	}
}
