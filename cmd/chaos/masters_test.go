//go:build unix

package main

import (
	"fmt"
	"testing"
)

func TestPreferProcessesUnlessAnImageIsNamed(t *testing.T) {
	for image, want := range map[string]string{"": "[process docker embedded]", "redis:8": "[docker process embedded]"} {
		t.Setenv("REDLOCK_REDIS_IMAGE", image)
		if got := fmt.Sprint(preferProcesses()); got != want {
			t.Errorf("with the image %q: got %s, want %s", image, got, want)
		}
	}
}
