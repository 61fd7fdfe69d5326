package main

import (
	"strings"
	"testing"
	"time"
)

func TestRunnerEndsATestThatWaitsInVain(t *testing.T) {
	failed, output := run(t, 5*time.Second, [2]string{"stuck", `await("what never comes")`})
	if len(failed) != 1 || !strings.Contains(output, "stuck: no progress for 5s in TestIt") {
		t.Errorf("failed: %q\n%s", failed, output)
	}
}
