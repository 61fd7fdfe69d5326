//go:build !race

package transport_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/internal/transport"
)

func TestScriptKeepsTheMostRecentRecord(t *testing.T) {
	const life = time.Hour
	value := func(token transport.Token, result string) string {
		return fmt.Sprintf(`{"token":%d,"result":%q}`, token, result)
	}
	starts := func(token transport.Token) transport.Request {
		return transport.RecordRequest("lock", value(token, "running"), token, false, life)
	}
	ends := func(token transport.Token) transport.Request {
		return transport.RecordRequest("lock", value(token, "failed"), token, true, life)
	}
	checkRules(t, []rule{
		{
			name:    "the first run",
			batch:   requests{starts(9), ends(9)},
			want:    "done, done",
			changes: keys{held(value(9, "failed"), life)},
		},
		{
			name:    "a later run",
			given:   keys{held(value(9, "failed"), time.Second)},
			batch:   requests{starts(10)},
			want:    "done",
			changes: keys{held(value(10, "running"), life)},
		},
		{
			name:  "a paused holder's run",
			given: keys{held(value(10, "running"), life)},
			batch: requests{starts(9), ends(9)},
			want:  "held, held",
		},
		{
			name:  "a start that arrives after its end",
			given: keys{held(value(9, "failed"), life)},
			batch: requests{starts(9)},
			want:  "held",
		},
		{
			name:  "another program's string",
			given: keys{held(`{"user":7}`, life)},
			batch: requests{ends(9)},
			want:  "held",
		},
		{
			name:  "data of another type",
			given: keys{held(otherType, forever)},
			batch: requests{ends(9)},
			want:  "error",
		},
	})
}
