package check

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/chaos"
)

func TestSummaryNamesEveryFinding(t *testing.T) {
	tests := []struct {
		name    string
		verdict Verdict
		want    string
	}{
		{
			name:    "no findings",
			verdict: Verdict{},
			want:    "",
		},
		{
			name:    "overlaps and lost updates",
			verdict: Verdict{Overlaps: 1, LostUpdates: 2},
			want:    "1 overlap; 2 lost updates",
		},
		{
			name:    "stale and repeated writes",
			verdict: Verdict{StaleWrites: 1, Repeated: 2},
			want:    "1 stale write accepted; 2 values written twice",
		},
		{
			name:    "refusals and emails",
			verdict: Verdict{Refusals: 1, MailedTwice: 2},
			want:    "1 operation refused; 2 emails sent twice",
		},
		{
			name:    "deadlocks and stalls",
			verdict: Verdict{Deadlocks: 2, Stall: chaos.PassedOver},
			want:    "2 clients never got the lock; 1 client is passed over",
		},
		{
			name:    "late releases and grants",
			verdict: Verdict{Lingering: 1, Overdue: 2},
			want:    "1 dead client's lock not freed in time; 2 grants after their leases expired",
		},
		{
			name:    "orphans and double grants",
			verdict: Verdict{Orphans: 1, DoubleGrants: 2},
			want:    "1 master with an orphaned key; 2 grants while the lock was held",
		},
		{
			name:    "bugs and token faults",
			verdict: Verdict{Mistakes: 1, TokenFaults: 2},
			want:    "1 bug in the lock; 2 duplicate or out-of-order tokens",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			assert.Equal(t, tt.want, strings.Join(tt.verdict.Summary(), "; "))
		})
	}
}
