//go:build unix

package nodes

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
)

func TestPreferProcessesUnlessAnImageIsNamed(t *testing.T) {
	for image, want := range map[string]string{"": "[process docker embedded]", "redis:8": "[docker process embedded]"} {
		t.Setenv("REDLOCK_REDIS_IMAGE", image)
		if got := fmt.Sprint(PreferProcesses()); got != want {
			t.Errorf("with the image %q: got %s, want %s", image, got, want)
		}
	}
}

func TestConfirmNeedsAYes(t *testing.T) {
	for answer, want := range map[string]bool{"y\n": true, "Yes\n": true, "n\n": false, "\n": false, "": false, "maybe\n": false} {
		var said bytes.Buffer
		err := confirm(t.Context(), &said, strings.NewReader(answer), "Keys will be written.")
		if got := err == nil; got != want {
			t.Errorf("%q: %v", answer, err)
		}
		if !strings.HasPrefix(said.String(), "Keys will be written.\n") {
			t.Errorf("it says %q", &said)
		}
	}
	ctx, interrupt := context.WithCancel(t.Context())
	interrupt()
	unanswered, _ := io.Pipe()
	defer unanswered.Close()
	if err := confirm(ctx, io.Discard, unanswered, ""); !errors.Is(err, context.Canceled) {
		t.Errorf("interrupted: %v", err)
	}
}
