package check

import (
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/chaos"
)

func TestSummaryNamesEveryFinding(t *testing.T) {
	for _, test := range []struct {
		verdict Verdict
		want    string
	}{
		{Verdict{}, ""},
		{Verdict{Overlaps: 1, LostUpdates: 2}, "1 overlap; 2 lost updates"},
		{Verdict{StaleWrites: 1, Repeated: 2}, "1 stale write accepted; 2 values written twice"},
		{Verdict{Refusals: 1, MailedTwice: 2}, "1 operation refused; 2 emails sent twice"},
		{Verdict{Deadlocks: 2, Stall: chaos.PassedOver}, "2 clients never got the lock; 1 client is passed over"},
		{Verdict{Lingering: 1, Overdue: 2}, "1 dead client's lock not freed in time; 2 grants after their leases expired"},
		{Verdict{Orphans: 1, DoubleGrants: 2}, "1 master with an orphaned key; 2 grants while the lock was held"},
		{Verdict{Mistakes: 1, TokenFaults: 2}, "1 bug in the lock; 2 duplicate or out-of-order tokens"},
	} {
		if got := strings.Join(test.verdict.Summary(), "; "); got != test.want {
			t.Errorf("Summary = %q, want %q", got, test.want)
		}
	}
}
