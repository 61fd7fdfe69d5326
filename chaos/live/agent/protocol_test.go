package agent

import (
	"encoding/json"
	"errors"
	"fmt"
	"testing"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/scenarios/workload"
)

func TestReplyKeepsTheKindOfAnError(t *testing.T) {
	for _, sent := range []error{errors.New("other"), fmt.Errorf("read: %w", chaos.ErrStale), masters.NoEffect("nothing"), workload.ErrGaveUp} {
		text, err := json.Marshal(failed(sent))
		must(t, err)
		var received reply
		must(t, json.Unmarshal(text, &received))
		if received.Err == nil || received.Err.Error() != sent.Error() {
			t.Errorf("%v became %v", sent, received.Err)
			continue
		}
		for _, kind := range codes {
			if errors.Is(received.Err, kind) != errors.Is(sent, kind) {
				t.Errorf("%v: errors.Is(%v) has changed", sent, kind)
			}
		}
	}
}
